package node

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// withEngine opens the engine of a node that does not run, and closes it after do. If the
// engine fails meanwhile, do may wait for it for ever. withEngine then returns the
// failure, and can't close the engine.
func (d *directory) withEngine(opts engine.Options, do func(engine.Engine) error) error {
	failed := make(chan error, 1)
	opts.FS, opts.OnFailure = d.fs, func(err error) { failed <- err }
	opts.Compactions = compactionCount()
	e, err := storage.Open(d.desc.engine(), d.join(dirEngine), opts)
	if err != nil {
		return fmt.Errorf("data: %s: engine: %w", d.path, err)
	}
	done := make(chan error, 1)
	go func() { done <- do(e) }()
	select {
	case err := <-done:
		return errors.Join(err, e.Close())
	case err := <-failed:
		return fmt.Errorf("data: %s: engine: %w", d.path, err)
	}
}
