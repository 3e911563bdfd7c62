package auth

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/sched"
)

// RootReset is how the administrator of a node's machine asks for a new password of root.
type RootReset interface {
	// Pending returns the hash of that password, or nil.
	Pending() []byte
	// End removes the request.
	End() error
}

// HashOffline returns the hash of a password for a RootReset.
func HashOffline(password string) ([]byte, error) {
	return hashPassword(password, Policy{}.bcryptCost())
}

// serveResets carries out requests for a new password of root, until ctx ends.
func (k *Keeper) serveResets(ctx context.Context, requests RootReset) {
	for sched.AwaitBeat(ctx, time.Second) {
		hash := requests.Pending()
		if hash == nil {
			continue
		}
		err := k.Change(AsNode(ctx), SetPassword(Root, hash))
		if err == nil {
			k.log.Warn("the password of root was reset through the data directory", event.Repair)
			err = requests.End()
		}
		if err != nil {
			k.log.Warn("the reset of root's password is not finished", "err", err)
		}
	}
}
