package server_test

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// A client writes while its tenant is rewound. The saved file brings back each write that is gone.
func TestRewindIsTakenBack(t *testing.T) {
	t.Parallel()
	a := newTenantHost(t, "a")
	shop := a.create("shop", kvjson.TenantChange{})
	good := shop.put("good")
	bad := shop.put("bad")

	var writing sync.WaitGroup
	dropped := int64(2)
	writing.Go(func() { // until the new shard takes a write, which has a far higher revision
		for t.Context().Err() == nil {
			rev, err := shop.tryPut(fmt.Sprint("key", dropped), 0)
			if err == nil && rev > bad+kv.RestoreBumpMin {
				return
			} else if err == nil {
				dropped++
			}
		}
	})
	run := func(job httpclient.Job) (done kvjson.RestoredTenant, path string) {
		job.SilenceMax = time.Minute
		must(0, a.root.Run(t.Context(), job, &done))
		path, _, _ = strings.Cut(done.Saved, " on ")
		return done, path
	}
	_, path := run(httpclient.TenantJob("shop", "rewind", url.Values{
		"revision": {fmt.Sprint(int64(good))},
	}))
	writing.Wait()

	saved := must(os.Open(path))
	defer saved.Close()
	for range 4 {
		job := httpclient.TenantJob("shop", "restore", nil)
		job.Body = io.NewSectionReader(saved, 0, must(saved.Stat()).Size())
		if done, _ := run(job); done.Keys != dropped || done.Saved == "" {
			t.Fatalf("the rewind has dropped %d keys, and the restore gives %+v", dropped, done)
		}
	}
	if files := must(filepath.Glob(filepath.Join(a.config.Dir, "before-*"))); len(files) != 3 {
		t.Errorf("the node keeps %q", files)
	}
}
