package etcdimport_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/cli/etcdimport"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// The import of a file is interrupted, and a lease expires in the target before it is resumed. The
// lease's first and last key are outside the prefix, but the one between them must come back.
func TestImportOfAFileResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 5000
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, from, to := t.Context(), kvfake.New(), kvfake.New()
		check(from.LeaseGrant(ctx, kv.LeaseGrantRequest{ID: 7, TTL: 60}))
		for _, key := range []string{"a", "k", "z"} {
			check(kv.Put(ctx, from, kv.PutRequest{Key: []byte(key), Lease: 7}))
		}
		for i := 1; i < keys; i++ {
			key := fmt.Appendf(nil, "k%04d", i)
			check(kv.Put(ctx, from, kv.PutRequest{Key: key, Value: bytes.Repeat(key, 30)}))
		}
		var file bytes.Buffer
		check(backup.Write(ctx, from, &file, backup.Options{}))
		loaded, err := etcdfile.Load(etcdfile.Input{Stream: &file})
		check(nil, err)
		defer loaded.Close()
		opts := etcdimport.Options{To: to, Prefix: []byte("k"), Limits: kv.DefaultLimits}
		opts.File, err = etcdimport.NewFile(ctx, loaded)
		check(nil, err)

		first, interrupt := context.WithCancel(ctx)
		opts.Progress = func(etcdimport.Progress) { interrupt() }
		if sum, err := etcdimport.Import(first, opts); err == nil {
			t.Fatalf("the import was not interrupted: %+v", sum)
		}
		time.Sleep(2 * time.Minute)
		sum, err := etcdimport.Import(ctx, opts)
		check(nil, err)
		got, err := to.Range(ctx, kv.RangeRequest{})
		if err != nil || !sum.Resumed || len(got.KVs) != keys || got.KVs[0].Lease != 7 {
			t.Errorf("%d keys after %+v: %v", len(got.KVs), sum, err)
		}
	})
}
