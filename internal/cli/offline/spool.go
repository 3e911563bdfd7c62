package offline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/cli/term"
)

// spool is a backup that can be read only once. A restore reads it twice, so at the first read
// it is verified and copied to an unnamed file. The file is in the node's future data
// directory, which needs room for both.
type spool struct {
	from *term.Input
	// data is the directory that the restore creates.
	data     string
	progress func(bytes int64)
	file     *os.File
}

// Seek implements io.Seeker.
func (s *spool) Seek(offset int64, whence int) (int64, error) {
	if s.file == nil {
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
	return s.file.Seek(offset, whence)
}

// Read implements io.Reader. It follows a Seek.
func (s *spool) Read(p []byte) (int, error) { return s.file.Read(p) }

// Close removes the file.
func (s *spool) Close() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name()) // some systems can't remove an open file
	}
}

func (s *spool) fill() error {
	dir, err := existing(s.data)
	if err != nil {
		return err
	}
	if s.file, err = os.CreateTemp(dir, "miruvor-restore-*.unfinished"); err != nil {
		return fmt.Errorf("%s has to be kept until it is restored: %w", s.from.Name, err)
	}
	_ = os.Remove(s.file.Name())
	kept := &keptReader{from: s.from, to: s.file}
	in := bufio.NewReaderSize(kept, spoolBufferBytes)
	if head, _ := in.Peek(etcdfile.HeadBytes); etcdfile.Begins(head) {
		err = s.copy(in) // it can only be verified as a whole
	} else {
		_, err = backup.Read(s.from.Name, in, backup.Sink{Progress: s.progress})
	}
	if kept.failed != nil {
		return fmt.Errorf("%s has to be kept in %s until it is restored: %w", s.from.Name, dir,
			kept.failed)
	}
	return err
}

const spoolBufferBytes = 64 << 10

// copy copies everything from in.
func (s *spool) copy(in io.Reader) error {
	buf := make([]byte, 1<<20)
	for done := int64(0); ; {
		n, err := in.Read(buf)
		done += int64(n)
		s.progress(done)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// existing returns path, or its nearest existing parent.
func existing(path string) (string, error) {
	path, err := filepath.Abs(path)
	for err == nil {
		if _, err = os.Stat(path); err == nil || !errors.Is(err, fs.ErrNotExist) {
			break
		}
		path, err = filepath.Dir(path), nil
	}
	return path, err
}

// keptReader copies the data that it reads to a writer, like io.TeeReader, but
// distinguishes write errors from read errors.
type keptReader struct {
	from   io.Reader
	to     io.Writer
	failed error
}

// Read implements io.Reader.
func (k *keptReader) Read(p []byte) (int, error) {
	n, err := k.from.Read(p)
	if n > 0 {
		if _, k.failed = k.to.Write(p[:n]); k.failed != nil {
			return n, k.failed
		}
	}
	return n, err
}
