package etcdimport_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/cli/etcdimport"
	"github.com/miruvor/miruvor/internal/kv"
)

func (w *world) bump(store kv.Store, to kv.Revision) {
	w.t.Helper()
	if _, err := store.BumpRevision(w.t.Context(), to); err != nil {
		w.t.Fatal(err)
	}
}

// resumes returns the first response to a watch of a key in the target.
func (w *world) resumes(key string, from kv.Revision) kv.WatchResponse {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	stream, err := w.to.Watch(ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	defer stream.Close()
	_, err = stream.Add(kv.WatchRequest{Range: kv.PointRange([]byte(key)), From: from})
	resp, err2 := stream.Next(ctx)
	if err = errors.Join(err, err2); err != nil {
		w.t.Fatalf("a watch of %s from %v: %v", key, from, err)
	}
	return resp
}

// A watch that moves to a new cluster is told to list again. Any other cluster keeps its history,
// and the watch gets the keys as events.
func TestWatchMovesToTarget(t *testing.T) {
	for target, prepare := range map[string]func(*world){
		"new":            func(*world) {},
		"ahead":          func(w *world) { w.bump(w.to, 1000) },
		"new, overwrite": func(w *world) { w.opts.Overwrite = true },
		"overwritten":    func(w *world) { w.opts.Overwrite = true; w.bump(w.to, 5) },
		"shared": func(w *world) {
			if _, err := kv.Put(w.t.Context(), w.to, kv.PutRequest{Key: []byte("0")}); err != nil {
				w.t.Fatal(err)
			}
		},
	} {
		inWorld(t, func(w *world) {
			w.opts.Prefix = []byte("a")
			w.put("a", "1", 0)
			w.bump(w.from, 1000)
			prepare(w)
			w.do()
			for _, from := range []kv.Revision{2, 1001} {
				resp := w.resumes("a", from)
				if (resp.Compacted != 0) != strings.HasPrefix(target, "new") {
					t.Errorf("%s, from %v: %+v", target, from, resp)
				}
			}
		})
	}
}

func TestWatchMovesWhileFollowing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.opts.Follow, w.opts.Verify = true, false
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		time.AfterFunc(10*time.Second, func() {
			w.bump(w.from, 1000)
			w.put("a", "1", 0)
		})
		if _, err := etcdimport.Import(ctx, w.opts); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if resp := w.resumes("a", 1001); len(resp.Events) != 1 {
			t.Errorf("%+v", resp)
		}
	})
}
