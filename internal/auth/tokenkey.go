package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// withTokenKey creates a token signing key if there is none. Backups omit the key, so
// that an old backup can't be used to forge tokens for a restored cluster.
func (k *Keeper) withTokenKey(ctx context.Context, v *view) (*view, error) {
	for range changeTries {
		if len(v.tables.TokenKey) > 0 {
			return v, nil
		}
		after := v.tables
		after.TokenKey = NewTokenKey()
		data, err := json.Marshal(&after)
		if err != nil {
			return nil, fmt.Errorf("users and roles: %w", err)
		}
		_, err = k.records.ReplaceRecord(ctx, kv.RecordAuth, v.version, data)
		if err != nil && !errors.Is(err, kv.ErrConflict) {
			return nil, err
		}
		if v, err = k.fetch(ctx, k.fetches.Load()); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w: others change the users and roles all the time", kv.ErrConflict)
}
