package repair

import (
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/eventlog"
)

// recorded returns the error of a repair. Without one it leaves an event in the directory.
func recorded(err error, d *datadir.Dir, text string, details ...any) error {
	if err == nil {
		// A repair that is done must not look as if it had failed.
		_ = record(d, text, details...)
	}
	return err
}

func record(d *datadir.Dir, text string, details ...any) error {
	return eventlog.Append(d.Events(), d.Desc.Name, text, append(details, event.Repair)...)
}
