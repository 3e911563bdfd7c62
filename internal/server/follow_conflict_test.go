package server_test

import (
	"io"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// heldWriter waits with each write while a mutex is locked.
type heldWriter struct {
	io.Writer
	hold *sync.RWMutex
}

func (w heldWriter) Write(p []byte) (int, error) {
	w.hold.RLock()
	defer w.hold.RUnlock()
	return w.Writer.Write(p)
}

// lateFollower starts a follower. It hears of a transaction that is passed to commit only after the
// source has compacted at its revision.
func lateFollower(t *testing.T, a *cluster) (b *cluster, commit func(...kv.Op) kv.Revision) {
	var hold sync.RWMutex
	var proxy sync.WaitGroup
	l, address := must(net.Listen("tcp", "127.0.0.1:0")), a.config.Client
	t.Cleanup(func() { _ = l.Close(); proxy.Wait() })
	proxy.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			out, err := net.Dial("tcp", address)
			if err != nil {
				_ = in.Close()
				continue
			}
			proxy.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
			proxy.Go(func() { _, _ = io.Copy(heldWriter{in, &hold}, out); _ = in.Close() })
		}
	})
	b = newCluster(t, "b")
	b.config.Follow = []string{l.Addr().String()}
	return b.start(), func(ops ...kv.Op) kv.Revision {
		current := a.put("current")
		b.read(b.watch(current), current)
		hold.Lock()
		defer hold.Unlock()
		rev := must(a.Txn(t.Context(), kv.TxnRequest{Success: ops})).Revision
		must(a.Compact(t.Context(), rev))
		return rev
	}
}

func TestKeyChangesTwiceBeforeCompaction(t *testing.T) {
	t.Parallel()
	a := newCluster(t, "a").start()
	a.put("x")
	b, commit := lateFollower(t, a)
	for _, session := range []string{"copied", "resumed"} {
		if session == "resumed" {
			b.stop()
			b.start()
		}
		rev := commit(
			kv.Op{Put: &kv.PutRequest{Key: []byte("y")}},
			kv.Op{Delete: &kv.DeleteRequest{Range: kv.Range{Start: []byte("x")}}},
			kv.Op{Put: &kv.PutRequest{Key: []byte("x")}},
		)
		b.await("the compaction", func(st *kv.FollowStatus) bool {
			if st.StartedOver != "" {
				t.Fatalf("%s, it starts over: %s", session, st.StartedOver)
			}
			_, err := b.Range(t.Context(), kv.RangeRequest{Revision: rev - 1, Serializable: true})
			return err != nil
		})
		b.requireEqual(a, rev+1)
	}
}

// TestRestoreLooksLikeKeyChangedTwice has two histories that a reconnect can't tell apart.
func TestRestoreLooksLikeKeyChangedTwice(t *testing.T) {
	t.Parallel()
	a, backup := newCluster(t, "a").start(), t.TempDir()
	for _, key := range []string{"1", "2", "3"} { // more than the first page
		must(kv.Put(t.Context(), a, kv.PutRequest{Key: []byte(key), Value: make([]byte, 1<<20)}))
	}
	a.stop()
	if err := os.CopyFS(backup, os.DirFS(a.config.Dir)); err != nil {
		t.Fatal(err)
	}
	a.start().put("x", "same")
	b, commit := lateFollower(t, a)
	b.stop()
	a.stop()
	a.config.Dir = backup
	a.start().put("y", "same")
	b.start()
	commit(kv.Op{Put: &kv.PutRequest{Key: []byte("x")}})
	b.startOver("restored or replaced: its keys differ at revision 8")
}
