package scenarios

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// NATS took a damaged record for the end of its log, and lost all later ones (Jepsen).
// Here a bit is flipped in each of the first synced records: the node does not start,
// and names the place.
func TestJepsenBitFlip(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h := st.node(3)
		for i := range 20 {
			st.node(1).put("a", strings.Repeat("x", i))
		}
		st.Wait(time.Second)
		h.Kill()
		names, err := h.FS().List(sim.LogDir)
		st.must(err)
		flips := 0
		for _, name := range names {
			data := readAll(st, h.FS(), h.FS().PathJoin(sim.LogDir, name))
			for at := 64; at < min(len(data), 1200); at += 37 {
				if flip(st, h, name, data, at) {
					flips++
				}
			}
		}
		if flips < 20 {
			st.Failf("only %d damages were in what is used", flips)
		}
		st.agree()
	})
}

// flip starts the log with one bit of a file changed, and restores the file. It reports
// whether the log noticed; if it did not, all records must be there.
func flip(st *cluster, h *node, name string, data []byte, at int) bool {
	damaged := append([]byte(nil), data...)
	damaged[at] ^= 0x10
	fs := h.FS().CrashClone(vfs.CrashCloneCfg{})
	path := fs.PathJoin(sim.LogDir, name)
	writeAll(st, fs, path, damaged)
	log, err := raftlog.Open(raftlog.Options{
		FS: fs, Dir: sim.LogDir, SegmentBytes: 64 << 10, Salt: uint64(h.ID),
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		text := err.Error()
		if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(text, name) ||
			!strings.Contains(text, "offset") {
			st.Failf("a flip at %d of %s: %w", at, name, err)
		}
		return true
	}
	defer func() { st.must(log.Close()) }()
	last, err := log.Group(1).LastIndex()
	st.must(err)
	if want := st.node(1).Replica(1).Applied().Index; last < want {
		st.Failf("a flip at %d of %s is taken for a torn tail: %d is the last of %d", at, name,
			last, want)
	}
	return false
}

func readAll(st *cluster, fs vfs.FS, path string) []byte {
	f, err := fs.Open(path)
	st.must(err)
	data, err := io.ReadAll(f)
	st.must(errors.Join(err, f.Close()))
	return data
}

func writeAll(st *cluster, fs vfs.FS, path string, data []byte) {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	st.must(err)
	_, err = f.Write(data)
	st.must(errors.Join(err, f.Sync(), f.Close()))
}

// The last records of an idle shard kept all later segments of a shared log, until the
// disk was full (dragonboat#288, #372). Here one shard writes once, and another one
// thirty segments.
func TestDragonboat288(t *testing.T) {
	prove(t, setting{bounds: keepFew, splitAt: []string{"m"}}, func(st *cluster) {
		st.node(1).put("z", "1")
		for i := range 120 {
			st.node(1).put("a", strings.Repeat("x", 16<<10))
			if i%8 == 7 {
				st.Wait(tick)
				for _, h := range st.nodes {
					h.Flush()
				}
			}
		}
		for _, h := range st.nodes {
			if size := h.logBytes(); size > 16*(64<<10) {
				st.Failf("the log of %v has %d bytes", h.ID, size)
			}
		}
		for _, h := range st.nodes {
			h.Crash()
			h.Start()
		}
		st.Until("all nodes to be level", 60*time.Second, st.Healthy)
		st.node(2).expect("z", "1")
		st.agree()
	})
}

// logBytes returns the size of the log on disk.
func (h *node) logBytes() int64 {
	names, err := h.FS().List(sim.LogDir)
	h.st.must(err)
	var sum int64
	for _, name := range names {
		info, err := h.FS().Stat(h.FS().PathJoin(sim.LogDir, name))
		h.st.must(err)
		sum += info.Size()
	}
	return sum
}

// The log is truncated up to the applied index, but applied data may still be in memory
// only (cockroach#76215 separated the two with care). Here the log is truncated all the
// time, engines are flushed seldom, and nodes lose their power.
func TestCockroach76215(t *testing.T) {
	tight := func(b *replica.Bounds) { b.LogKeepEntries, b.LogKeepBytes = 0, 1 }
	prove(t, setting{bounds: tight, splitAt: []string{"m"}}, func(st *cluster) {
		for n := range 12 {
			for i := range 8 {
				st.nodes[i%3].put(string("az"[i%2]), fmt.Sprint(n, i))
				for _, h := range st.nodes {
					st.must(h.Worker().Replicas().TruncateLogs())
				}
			}
			h := st.nodes[n%3]
			if n%4 == 0 {
				h.Flush()
			}
			h.Crash()
			h.Start()
			st.Until("all nodes to be level", 30*time.Second, st.Healthy)
		}
		st.agree()
	}, mutant.TruncateTooFar)
}
