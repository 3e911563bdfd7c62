package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/miruvor/miruvor/internal/backup/bolt"
)

const treeBucket = "key"

// treeShape decides how many pairs fit in a leaf, and how many children in a branch.
type treeShape struct{ keyBytes, valueBytes int }

func (s treeShape) pair(i int) (key, value []byte) {
	key = make([]byte, s.keyBytes)
	binary.BigEndian.PutUint32(key, uint32(i))
	return key, bytes.Repeat([]byte{byte(i)}, s.valueBytes)
}

// TestBboltDeletesFromOurTrees has bbolt empty trees of every size in a range, so that each level
// ends with every number of children. Long keys make deep trees of few pairs.
func TestBboltDeletesFromOurTrees(t *testing.T) {
	for shape, sizes := range map[treeShape][2]int{
		{17, 1100}: {365, 378}, // etcd's keys: the first branch is full at 369
		{700, 10}:  {0, 135},
		{1200, 0}:  {0, 90},
		{3000, 10}: {0, 40},
		{900, 9e3}: {0, 40},
	} {
		t.Run(fmt.Sprint(shape), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "db")
			for n := sizes[0]; n <= sizes[1]; n++ {
				if err := errors.Join(shape.write(path, n), shape.empty(path, n)); err != nil {
					t.Fatalf("%d pairs: %v", n, err)
				}
			}
		})
	}
}

func (s treeShape) write(path string, n int) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bolt.NewWriter(file)
	err = w.Begin(treeBucket)
	for i := range n {
		err = errors.Join(err, w.Add(s.pair(i)))
	}
	return errors.Join(err, w.Close(), file.Close())
}

// empty deletes the last pair, and then random ones. It checks the tree after each commit.
func (s treeShape) empty(path string, n int) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		return err
	}
	defer db.Close()
	left := rand.New(rand.NewPCG(uint64(n), 0)).Perm(n)
	if n > 0 {
		left[slices.Index(left, n-1)], left[0] = left[0], n-1
	}
	for count := 0; err == nil && (count == 0 || len(left) > 0); count = 2*count + 1 {
		gone := left[:min(count, len(left))]
		left = left[len(gone):]
		err = db.Update(func(tx *bbolt.Tx) (err error) {
			for _, i := range gone {
				key, _ := s.pair(i)
				err = errors.Join(err, tx.Bucket([]byte(treeBucket)).Delete(key))
			}
			return err
		})
		err = errors.Join(err, db.View(func(tx *bbolt.Tx) error { return s.check(tx, left) }))
	}
	return err
}

func (s treeShape) check(tx *bbolt.Tx, want []int) (err error) {
	for problem := range tx.Check() {
		err = errors.Join(err, problem)
	}
	b := tx.Bucket([]byte(treeBucket))
	if n := b.Stats().KeyN; n != len(want) {
		return fmt.Errorf("%d pairs are left, want %d", n, len(want))
	}
	for _, i := range want {
		key, value := s.pair(i)
		if k, v := b.Cursor().Seek(key); !bytes.Equal(k, key) || !bytes.Equal(v, value) {
			return fmt.Errorf("pair %d is wrong or missing", i)
		}
	}
	return err
}
