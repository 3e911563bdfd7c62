package aside

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/node/datadir"
)

// Directories returns the paths of the former contents of a data directory that had another history
// than the majority.
func Directories(d *datadir.Dir) (paths []string) {
	names, _ := d.FS.List(d.Path) // a disk that fails is reported elsewhere
	slices.Sort(names)
	for _, name := range names {
		if !strings.HasPrefix(name, datadir.AsideDir) {
			continue
		}
		if _, ok := datadir.DivergenceFS(d.FS, d.Join(name)); ok {
			paths = append(paths, d.Join(name))
		}
	}
	return paths
}

// CheckRoomForDirectory returns an error unless a node can keep its data, and get as much again.
func CheckRoomForDirectory(d *datadir.Dir, bytes int64) error {
	if len(Directories(d)) >= filesMax {
		return fmt.Errorf("%s has %d former directories already", d.Path, filesMax)
	}
	if free, reserve := d.Room(datadir.EngineDir); reserve > 0 && free-bytes < 2*reserve {
		return errNoRoom
	}
	return nil
}
