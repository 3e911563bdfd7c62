package raftlog

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Files returns what is written so far of the segments that the next Open would need. It waits for
// a write in progress.
func (l *Log) Files() (files []engine.File) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	for _, s := range l.files.segments {
		path, head, end := s.path, s.head, s.end
		files = append(files, engine.File{Path: path, Bytes: end, Check: func() error {
			if err := l.verify(path, head, end); err != nil && l.isLive(s) {
				return err
			}
			return nil
		}})
	}
	return files
}

func (l *Log) isLive(s *segment) bool {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return slices.Contains(l.files.segments, s)
}

// verify opens a segment anew: the log's own descriptor would outlast a deletion.
func (l *Log) verify(path string, head segmentHeader, end int64) error {
	file, err := l.opts.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return corrupt(path, 0, "the file is missing")
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	s := &segment{path: path, file: file}
	if err := s.readHeader(head.id); err != nil {
		return err
	}
	in := scanner{
		window: window{file: file, size: min(s.filled, end)}, limit: end,
		seed: head.seed(), offset: segmentHeaderBytes, nextSeq: head.firstSeq,
	}
	for err == nil {
		_, err = in.next()
	}
	switch why, stopped := errors.AsType[stop](err); {
	case why == stopSealed:
		return nil
	case stopped:
		return corrupt(path, in.offset, why.Error())
	}
	return err
}
