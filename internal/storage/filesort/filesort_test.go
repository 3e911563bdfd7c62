package filesort

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"testing"
)

// TestSorted sorts in memory, and through a file of many runs, which leaves nothing.
func TestSorted(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, memory := range []int{1, 300, memoryDefault} {
		dir := t.TempDir()
		s := New(dir)
		s.memory = memory
		var want []string
		for i := range 1000 {
			key := fmt.Appendf(nil, "%d %d", random.IntN(1e9), i)
			value := bytes.Repeat([]byte{byte(i)}, random.IntN(100))
			want = append(want, fmt.Sprintf("%s %x", key, value))
			if err := s.Add(key, value); err != nil {
				t.Fatal(err)
			}
		}
		var got []string
		err := s.Each(func(key, value []byte) error {
			got = append(got, fmt.Sprintf("%s %x", key, value))
			return nil
		})
		s.Close()
		slices.Sort(want)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("memory of %d bytes: %d pairs of %d, or not in order: %v", memory, len(got),
				len(want), err)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%v is left: %v", left, err)
		}
	}
}

// A sorter allocates little more than twice what it holds, whether that is little or all it may.
func TestGarbage(t *testing.T) {
	pair := make([]byte, 1<<10)
	for _, size := range []int{1 << 20, memoryDefault} {
		s := New(t.TempDir())
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range size / len(pair) {
			if err := s.Add(pair[:10], pair[10:]); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; got > uint64(size)*5/2 {
			t.Errorf("%d bytes are allocated for %d", got, size)
		}
	}
}

func TestDamagedFile(t *testing.T) {
	for at := range int64(12) {
		for _, cuts := range []bool{false, true} {
			s := New(t.TempDir())
			defer s.Close()
			err := errors.Join(s.Add([]byte("a"), []byte("one")), s.Add([]byte("b"), []byte("two")),
				s.spill())
			if err == nil && cuts {
				err = s.file.Truncate(at)
			} else if err == nil {
				_, err = s.file.WriteAt([]byte{0xff}, at)
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Each(func(_, _ []byte) error { return nil }); !errors.Is(err, errDamaged) {
				t.Errorf("byte %d, cut %v: %v", at, cuts, err)
			}
		}
	}
}
