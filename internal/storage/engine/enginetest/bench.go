package enginetest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	benchKeys     = 100_000
	benchVersions = 5
)

func benchKey(i int, revision uint64) []byte {
	return versionKey(fmt.Sprintf("user/%09d", i), revision)
}

// Benchmark measures reads and commits of an empty engine. cpu-µs/op is the CPU time of
// the whole process, which other work on the machine hardly changes.
func Benchmark(b *testing.B, e engine.Engine) {
	fillBench(b, e)
	rng := rand.New(rand.NewPCG(1, 1))
	seek := func(i int, want error) error {
		key := benchKey(i, 1<<40)
		if _, _, err := e.SeekPrefix(key[:len(key)-revisionBytes], key); err != want {
			return fmt.Errorf("%x: %v, want %v", key, err, want)
		}
		return nil
	}
	some := func() []byte { return benchKey(2*rng.IntN(benchKeys), 1<<40) }
	value := make([]byte, 100)
	for _, c := range []struct {
		name string
		do   func(i int) error
	}{
		{"seek", func(int) error { return seek(2*rng.IntN(benchKeys), nil) }},
		{"miss", func(int) error { return seek(2*rng.IntN(benchKeys)+1, engine.ErrNotFound) }},
		{"get", func(int) error {
			i := rng.IntN(benchKeys)
			_, err := e.Get(benchKey(2*i, uint64(i)))
			return err
		}},
		{"scan-1", func(int) error { return scan(e, some(), 1) }},
		{"scan-100", func(int) error { return scan(e, some(), 100) }},
		{"list-100", func(int) error { return list(e, some(), 100) }},
		{"commit", func(i int) error {
			batch := e.NewBatch()
			err := batch.Set(benchKey(2*benchKeys, uint64(i)), value)
			return errors.Join(err, batch.Commit())
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			before, i := ProcessorTime(b), 0
			for ; b.Loop(); i++ {
				if err := c.do(i); err != nil {
					b.Fatal(err)
				}
			}
			spent := ProcessorTime(b) - before
			b.ReportMetric(float64(spent.Nanoseconds())/1e3/float64(i), "cpu-µs/op")
		})
	}
}

// fillBench writes benchVersions versions of every even key, each to tables of its own, and reads
// them once, so that they are in the cache.
func fillBench(b *testing.B, e engine.Engine) {
	b.Helper()
	value := make([]byte, 100)
	for v := range benchVersions {
		batch := e.NewBatch()
		for i := range benchKeys {
			if err := batch.Set(benchKey(2*i, uint64(v*benchKeys+i)), value); err != nil {
				b.Fatal(err)
			}
		}
		if err := errors.Join(batch.Commit(), e.Flush()); err != nil {
			b.Fatal(err)
		}
	}
	for range 2 { // compactions may run beside the first one
		if err := scan(e, nil, benchVersions*benchKeys); err != nil {
			b.Fatal(err)
		}
	}
}

// scan reads n pairs.
func scan(e engine.Engine, from []byte, n int) error {
	it, err := e.NewIter(from, nil)
	if err != nil {
		return err
	}
	for ok := it.First(); ok && n > 1; ok = it.Next() {
		n -= len(it.Value()) / 100
	}
	return it.Close()
}

// list reads the newest versions of n keys.
func list(e engine.Engine, from []byte, n int) error {
	it, err := e.NewIter(from, nil)
	if err != nil {
		return err
	}
	for ok := it.First(); ok && n > 1; n-- {
		past := bytes.Clone(it.Key()[:len(it.Key())-revisionBytes])
		past[len(past)-1]++
		ok = it.NextUserKey(past)
	}
	return it.Close()
}

// ProcessorTime returns the CPU time that the process has used.
func ProcessorTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
