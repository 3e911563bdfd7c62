package pebble

import (
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/enginetest"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

var files = enginetest.Files{
	Open: func(dir string, opts engine.Options) (engine.Engine, error) {
		e, err := Open(dir, opts)
		if err != nil {
			return nil, err
		}
		return e, nil
	},
	Spare: func(name string) bool {
		return name == "LOCK" || name == noteName || name == ledgerName ||
			strings.HasSuffix(name, ".log") // empty
	},
}

// TestDamageSuite is the part of the tests of damage that all engines pass.
func TestDamageSuite(t *testing.T) {
	places := suite.Size(8, 40)
	enginetest.RunDamage(t, files, places)
}

func TestFailedSyncSuite(t *testing.T) { enginetest.RunFailedSync(t, files) }

func TestOptions(t *testing.T) { enginetest.RunOptions(t, files) }

func TestReadErrors(t *testing.T) { enginetest.RunReadErrors(t, files, 23) }
