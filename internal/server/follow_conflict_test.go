package server_test

import (
	"io"
	"os"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// heldWriter waits with each write while a mutex is locked.
type heldWriter struct {
	io.Writer
	// hold is a lock. A mutex would keep the virtual time from passing.
	hold chan struct{}
}

func (w heldWriter) Write(p []byte) (int, error) {
	w.hold <- struct{}{}
	<-w.hold
	return w.Writer.Write(p)
}

// lateFollower starts a follower. It hears of a transaction that is passed to commit only after the
// source has compacted at its revision.
func lateFollower(t *testing.T, a *cluster) (b *cluster, commit func(...kv.Op) kv.Revision) {
	hold := make(chan struct{}, 1)
	var proxy sync.WaitGroup
	l, address := virtual.Listen(virtual.Address()), a.config.Client
	t.Cleanup(func() { _ = l.Close(); proxy.Wait() })
	proxy.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			out, err := virtual.Dial(t.Context(), address)
			if err != nil {
				_ = in.Close()
				continue
			}
			proxy.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
			proxy.Go(func() { _, _ = io.Copy(heldWriter{in, hold}, out); _ = in.Close() })
		}
	})
	b = newCluster(t, "b")
	b.config.Follow = []string{l.Addr().String()}
	return b.start(), func(ops ...kv.Op) kv.Revision {
		current := a.put("current")
		b.read(b.watch(current), current)
		hold <- struct{}{}
		defer func() { <-hold }()
		rev := must(a.Txn(t.Context(), kv.TxnRequest{Success: ops})).Revision
		must(a.Compact(t.Context(), rev))
		return rev
	}
}

func TestKeyChangesTwiceBeforeCompaction(t *testing.T) {
	virtual.Test(t, testKeyChangesTwiceBeforeCompaction)
}

func testKeyChangesTwiceBeforeCompaction(t *testing.T) {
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
	suite.SkipIfQuick(t)
	virtual.Test(t, testRestoreLooksLikeKeyChangedTwice)
}

func testRestoreLooksLikeKeyChangedTwice(t *testing.T) {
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
