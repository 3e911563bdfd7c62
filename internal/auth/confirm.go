package auth

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/meter"
)

const (
	// viewTopic asks a node whether it has a version of the tables, and makes it poll if not.
	viewTopic = "users"
	askPause  = 10 * time.Millisecond
)

func (k *Keeper) answerView(query []byte) []byte {
	version, _ := binary.Uvarint(query)
	if v := k.known.Load(); v != nil && v.version >= version {
		return []byte{1}
	}
	select {
	case k.pollNow <- struct{}{}:
	default:
	}
	return nil
}

// allKnow reports whether all nodes confirm a version of the tables before a deadline.
func (k *Keeper) allKnow(ctx context.Context, version uint64, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if ctx.Err() != nil || k.host.RefreshMap(ctx) != nil { // a node may have just joined
		return false
	}
	lacks := func(a meter.Answer) bool { return len(a.Data) == 0 }
	query := binary.AppendUvarint(nil, version)
	for pause := askPause; slices.ContainsFunc(k.host.AskAll(ctx, viewTopic, query), lacks); {
		select {
		case <-time.After(pause):
			pause += askPause
		case <-ctx.Done():
			return false
		}
	}
	return true
}
