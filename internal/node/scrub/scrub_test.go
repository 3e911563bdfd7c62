package scrub

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

func TestProcessThatRunsLessThanAnIntervalMakesARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		s := &Scrubber{Interval: 24 * time.Hour, Files: func() ([]engine.File, error) {
			rounds++
			return nil, nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if s.Run(ctx); rounds != 1 {
			t.Errorf("it has made %d rounds", rounds)
		}
	})
}

// store is ten files of a MiB, and a Scrubber that may read one in each round.
type store struct {
	*Scrubber
	t *testing.T
	// rotten is a file whose bytes have changed without a trace in the file system.
	rotten atomic.Pointer[string]
}

const interval = 16 * time.Second

func startStore(t *testing.T) *store {
	s := &store{t: t, Scrubber: &Scrubber{
		FS: vfs.NewMem(), Interval: interval, Rate: func() int64 { return 64 << 10 },
		Pause: func(int, time.Duration, bool) time.Duration { return 0 },
	}}
	data := make([]byte, 1<<20)
	sum := crc32.Checksum(data, castagnoli)
	s.Files = func() (files []engine.File, _ error) {
		for i := range 10 {
			file := engine.File{Path: fmt.Sprint(i), Bytes: 1 << 20, CRC: sum}
			file.Check = func() error { return engine.Damage{File: file.Path} }
			if rotten := s.rotten.Load(); rotten != nil && *rotten == file.Path {
				file.CRC++
			}
			files = append(files, file)
		}
		return files, nil
	}
	for i := range 10 {
		s.write(fmt.Sprint(i), data)
	}
	go s.Run(t.Context())
	s.expect("the first round", interval, 10, false)
	return s
}

func (s *store) write(path string, data []byte) {
	f, err := s.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(bytes.Clone(data)) // which it may change
	}
	if err != nil || f.Close() != nil {
		s.t.Fatal(err)
	}
}

func (s *store) expect(what string, within time.Duration, mib int64, isDamaged bool) {
	s.t.Helper()
	before := s.Bytes()
	<-time.After(within)
	if read := (s.Bytes() - before) >> 20; read != mib || (s.Damage() != nil) != isDamaged {
		s.t.Errorf("%s: it has read %d MiB, and found %v", what, read, s.Damage())
	}
}

func TestFirstRoundReadsOldFilesAndFewNewOnes(t *testing.T) {
	for written, want := range map[time.Duration]int{-time.Second: 100, time.Second: 17} {
		synctest.Test(t, func(t *testing.T) {
			s := &store{t: t, Scrubber: &Scrubber{
				FS: vfs.NewMem(), Rate: func() int64 { return 1 }, Interval: interval,
			}}
			s.began = time.Now().Add(-written)
			var files []engine.File
			for i := range 100 {
				files = append(files, engine.File{Path: fmt.Sprint(i), Bytes: 1 << 20})
				s.write(files[i].Path, []byte("x"))
			}
			if got := len(s.choose(files, false)); got != want {
				t.Errorf("of files from %v after the start it reads %d, not %d", written, got, want)
			}
		})
	}
}

func TestRoutineRoundsFindRotInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startStore(t)
		s.expect("three rounds", 3*interval, 3, false)
		s.rotten.Store(new("7"))
		<-time.After(10 * interval)
		s.expect("a damaged file is read again", interval, 2, true)
	})
}

func TestChangedFileIsReadInTheNextRound(t *testing.T) {
	for name, change := range map[string]func(*store){
		"overwritten": func(s *store) { s.write("7", bytes.Repeat([]byte{1}, 1<<20)) },
		"deleted":     func(s *store) { _ = s.FS.Remove("7") },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := startStore(t)
			change(s)
			if <-time.After(interval); s.Damage() == nil {
				t.Errorf("%s: no damage is found", name)
			}
		})
	}
}

func TestDemandReadsAllAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, now := startStore(t), time.Now()
		s.rotten.Store(new("7"))
		isDone := s.Demand(now)
		if synctest.Wait(); isDone || !s.Demand(now) || s.Damage() == nil {
			t.Errorf("done at first: %v; it has found %v", isDone, s.Damage())
		}
	})
}

// A log's segment changes with each write, and must not be read whole in each round for that.
func TestGrowingFileIsReadInTurn(t *testing.T) {
	const size = 2 * firstCreditBytes
	for name, c := range map[string]struct {
		bytesAfter int
		isRead     bool
	}{"written": {size, false}, "replaced": {0, true}, "cut": {1, true}} {
		synctest.Test(t, func(t *testing.T) {
			var written atomic.Int64
			s := &store{t: t, Scrubber: &Scrubber{
				FS: vfs.NewMem(), Interval: interval, Rate: func() int64 { return 1 },
				Pause: func(int, time.Duration, bool) time.Duration { return 0 },
			}}
			s.Files = func() ([]engine.File, error) {
				check := func() error { return nil }
				return []engine.File{{Path: "log", Bytes: written.Load(), Check: check}}, nil
			}
			written.Store(size - 1)
			time.AfterFunc(time.Second, func() { s.write("log", make([]byte, size)) })
			go s.Run(t.Context())
			<-time.After(interval)
			if written.Add(1); c.bytesAfter > 0 {
				s.write("log", make([]byte, c.bytesAfter))
			}
			before := s.Bytes()
			if <-time.After(interval); (s.Bytes() > before) != c.isRead {
				t.Errorf("%s: it has read %d bytes", name, s.Bytes()-before)
			}
		})
	}
}

func TestNewFilesDoNotStarveOldOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &store{t: t, Scrubber: &Scrubber{
			FS: vfs.NewMem(), Rate: func() int64 { return 64 << 10 }, Interval: interval,
		}}
		reads := 0
		for round := range 40 {
			var files []engine.File
			for _, path := range []string{"old", fmt.Sprint("a", round), fmt.Sprint("b", round)} {
				files = append(files, engine.File{Path: path, Bytes: 1 << 20})
				if round == 0 || path != "old" {
					s.write(path, make([]byte, 1<<20))
				}
			}
			if chosen := s.choose(files, false); len(chosen) > 0 && chosen[0].Path == "old" {
				reads++
			}
			<-time.After(interval)
		}
		if reads < 39 {
			t.Errorf("the old file is read first in %d rounds of 40", reads)
		}
	})
}
