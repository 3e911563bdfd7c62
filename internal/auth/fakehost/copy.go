package fakehost

import (
	"bytes"
	"context"

	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// tenant implements hosting.Copier and hosting.Copy. Its copy has keys and values, but revisions of
// its own, and no leases.
type tenant struct{ *kvfake.Store }

func (t tenant) BeginCopy(context.Context) (hosting.Copy, error) { return t, nil }

func (t tenant) Add(ctx context.Context, resp *kv.WatchResponse) (err error) {
	for i := 0; i < len(resp.Events) && err == nil; i++ {
		e := &resp.Events[i]
		key, value := bytes.Clone(e.KV.Key), bytes.Clone(e.KV.Value)
		if e.Deleted {
			_, err = kv.Delete(ctx, t, kv.DeleteRequest{Range: kv.PointRange(key)})
		} else {
			_, err = kv.Put(ctx, t, kv.PutRequest{Key: key, Value: value})
		}
	}
	return err
}

func (tenant) Flush(context.Context) error               { return nil }
func (tenant) Grant(context.Context, kv.Lease) error     { return nil }
func (tenant) Forget(context.Context, kv.LeaseID) error  { return nil }
func (tenant) Finish(context.Context, kv.Revision) error { return nil }
