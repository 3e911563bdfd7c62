package pebble

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// compareBytesMax is how much of the tables is read when the engine is opened. Of the
// rest only the ends are.
const compareBytesMax = engine.OpenCheckBytes

// compareTables checks that the files are the tables in the ledger. It changes nothing.
// Missing ones are obsolete, or noticed later.
func (e *Engine) compareTables(l *ledger) error {
	var checks []func() error
	left := int64(compareBytesMax)
	for _, number := range l.numbers() {
		sum, _ := l.get(number)
		left -= sum.size
		all := left >= 0
		checks = append(checks, func() error {
			err := e.compareTable(e.path(number, tableSuffix), sum, all)
			if errors.Is(err, fs.ErrNotExist) {
				err = e.compareTable(e.path(number, blobSuffix), sum, all)
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		})
	}
	return runChecks(checks)
}

// checksAtOnce is how many files are checked at a time. There may be thousands, and each
// check waits for the disk.
const checksAtOnce = 8

// runChecks runs checks of files, and joins their errors in the order of the list.
func runChecks(checks []func() error) error {
	errs := make([]error, len(checks))
	var running sync.WaitGroup
	for first := range min(len(checks), checksAtOnce) {
		running.Go(func() {
			for i := first; i < len(checks); i += checksAtOnce {
				errs[i] = checks[i]()
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// compareTable compares a file with its checksums: all of it, or its size and its end.
func (e *Engine) compareTable(path string, sum tableSum, all bool) error {
	f, err := e.options.FS.Open(path)
	if err != nil {
		return wrap(err, "open "+path)
	}
	info, err := f.Stat()
	same := false
	if err == nil {
		same, err = sum.matches(f, all)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return wrap(err, "read "+path)
	}
	switch size := info.Size(); {
	case same:
		return nil
	case size != sum.size:
		return damageAt(path, min(size, sum.size), fmt.Sprintf(
			"the file has %d bytes instead of %d", size, sum.size))
	}
	if err := e.checkBlocks(path); err != nil {
		return err
	}
	return damageAt(path, 0, "its blocks are valid, but it is not the table that was written")
}

// enterTables adds the existing tables to the ledger. It lacks tables that an earlier
// version of Miruvor wrote, and all tables if it was lost.
func (e *Engine) enterTables() error {
	paths, err := e.livePaths()
	if err != nil {
		return err
	}
	l := e.noting.ledger
	unlisted := l.unlisted(paths)
	sums, left := map[uint64]tableSum{}, int64(compareBytesMax)
	for _, path := range paths {
		number, _ := fileNumber(e.options.FS.PathBase(path))
		sum, ok := l.get(number)
		if !ok && e.options.ReadOnly {
			continue
		}
		if !ok {
			sum, err = e.sumTable(path, left)
			if errors.Is(err, fs.ErrNotExist) {
				continue // a compaction has replaced it since Pebble was opened
			}
			if err != nil {
				return err
			}
			left -= sum.size
		}
		sums[number] = sum
	}
	if l.found && (unlisted > 0 || l.flawed && len(paths) > 0) {
		e.badNotes = errors.Join(e.badNotes, damageAt(l.path, 0, fmt.Sprintf(
			"checksums of %d tables are missing, or a line is malformed", unlisted)))
	}
	if e.options.ReadOnly {
		return nil
	}
	return l.rewrite(sums)
}

// unlisted is how many of these files have no line. That none of the blob files has one is
// the work of a program that knew only tables, and no loss, unless there is a hole.
func (l *ledger) unlisted(paths []string) int {
	tables, blobs, listedBlobs := 0, 0, false
	for _, path := range paths {
		number, _ := fileNumber(l.fs.PathBase(path))
		_, listed := l.get(number)
		switch isBlob := strings.HasSuffix(path, blobSuffix); {
		case listed:
			listedBlobs = listedBlobs || isBlob
		case l.isGone(path): // a compaction has replaced it, and the ledger has forgotten it
		case isBlob:
			blobs++
		default:
			tables++
		}
	}
	if listedBlobs || tables > 0 || l.holed {
		return tables + blobs
	}
	return 0
}

func (l *ledger) isGone(path string) bool {
	_, err := l.fs.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// sumTable makes the sum of a table as it is: of its end alone if it is larger than most.
func (e *Engine) sumTable(path string, most int64) (tableSum, error) {
	f, err := e.options.FS.Open(path)
	if err != nil {
		return tableSum{}, wrap(err, "open "+path)
	}
	info, err := f.Stat()
	if err != nil {
		return tableSum{}, joinClose(wrap(err, "read "+path), f)
	}
	sum, err := sumOf(f, info.Size(), most)
	return sum, wrap(errors.Join(err, f.Close()), "read "+path)
}
