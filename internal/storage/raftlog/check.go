package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

// Problem describes corruption in a log.
type Problem struct {
	File   string
	Offset int64
	What   string
}

func (p Problem) String() string {
	return fmt.Sprintf("%s at offset %d: %s", p.File, p.Offset, p.What)
}

// corruptError is a Problem as an error, which wraps kv.ErrCorrupt.
type corruptError struct{ problem Problem }

func (e corruptError) Error() string {
	return fmt.Sprintf("%v: raft log %v", kv.ErrCorrupt, e.problem)
}

func (e corruptError) Unwrap() error { return kv.ErrCorrupt }

// corrupt builds an error that wraps kv.ErrCorrupt and names the file and offset.
func corrupt(file string, offset int64, what string) error {
	return corruptError{Problem{File: file, Offset: offset, What: what}}
}

// Check reads the log of a stopped node and returns all problems, with file and offset; a
// torn tail is not a problem. It changes nothing. An error means that it could not check:
// the directory or a file can't be read, or the format is newer than this program
// (ErrNewerVersion).
func Check(fs vfs.FS, dir string) ([]Problem, error) {
	_, problems, err := Inspect(fs, dir)
	return problems, err
}

// Inspect is like Check, but also returns the groups in the log, with their positions,
// terms and hard states. Their entries can't be read. If there are problems, the groups
// may be incomplete.
func Inspect(
	fs vfs.FS, dir string,
) (groups map[kv.ShardID]*Group, problems []Problem, err error) {
	err = Read(fs, dir, func(g map[kv.ShardID]*Group, p []Problem) error {
		groups, problems = g, p
		return nil
	})
	return groups, problems, err
}

// Read passes the results of Inspect to a function, which can also read the groups' entries.
func Read(fs vfs.FS, dir string, read func(map[kv.ShardID]*Group, []Problem) error) error {
	opts, err := Options{FS: fs, Dir: dir, Salt: 1}.withDefaults()
	if err != nil {
		return err
	}
	l := &Log{opts: opts, logger: opts.Logger, groups: map[kv.ShardID]*Group{}}
	r := replay{fs: opts.FS, dir: dir, log: l, keepGoing: true}
	err = r.run()
	if e, ok := errors.AsType[corruptError](err); ok {
		r.problems, err = append(r.problems, e.problem), nil
	}
	groups := map[kv.ShardID]*Group{}
	for _, shard := range l.Groups() {
		groups[shard] = l.Group(shard)
	}
	if err == nil {
		err = read(groups, r.problems)
	}
	for _, s := range r.segments {
		err = errors.Join(err, s.close())
	}
	return err
}
