package archive

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
)

// retryingStore is a store that retries failed reads for some minutes: a backup that
// takes hours must not start again because a node restarts.
type retryingStore struct{ kv.Store }

const (
	readRetryFor      = 5 * time.Minute
	requestTimeoutMax = 30 * time.Second
)

// retryRead retries a request until it succeeds, fails permanently, or readRetryFor has passed.
func retryRead(ctx context.Context, request func(context.Context) error) error {
	until := time.Now().Add(readRetryFor)
	for {
		err := backup.Persist(ctx, func() error {
			ctx, cancel := context.WithTimeout(ctx, requestTimeoutMax)
			defer cancel()
			return request(ctx)
		})
		if err == nil || backup.IsFinal(err) || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
	}
}

// Range implements kv.Store.
func (p retryingStore) Range(
	ctx context.Context, req kv.RangeRequest,
) (resp kv.RangeResponse, err error) {
	err = retryRead(ctx, func(ctx context.Context) (err error) {
		resp, err = p.Store.Range(ctx, req)
		return err
	})
	return resp, err
}

// Leases implements kv.Store.
func (p retryingStore) Leases(ctx context.Context) (list kv.LeaseList, err error) {
	err = retryRead(ctx, func(ctx context.Context) (err error) {
		list, err = p.Store.Leases(ctx)
		return err
	})
	return list, err
}

// LeaseTimeToLive implements kv.Store.
func (p retryingStore) LeaseTimeToLive(
	ctx context.Context, id kv.LeaseID, keys bool,
) (l kv.Lease, err error) {
	err = retryRead(ctx, func(ctx context.Context) (err error) {
		l, err = p.Store.LeaseTimeToLive(ctx, id, keys)
		return err
	})
	return l, err
}
