package offline

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// TestInputEndsWithItsContext: an interrupt ends a read from an idle pipe.
func TestInputEndsWithItsContext(t *testing.T) {
	quiet, writer := io.Pipe()
	defer writer.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	in := term.UntilEnded(ctx, func() (io.ReadCloser, error) { return quiet, nil })
	read := make(chan error)
	go func() {
		_, err := in.Read(make([]byte, 1))
		read <- err
	}()
	cancel(term.ErrInterrupted)
	if err := <-read; !errors.Is(err, term.ErrInterrupted) {
		t.Errorf("the read ended with %v", err)
	}
}

// TestSpoolLeavesNothing: a backup from a pipe is stored on the disk of the future data
// directory, in a file without a name.
func TestSpoolLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	broken := &term.Input{Reader: &failing{}, Name: "standard input"}
	s := &spool{from: broken, data: filepath.Join(dir, "not", "there", "yet")}
	if _, err := s.Seek(0, io.SeekEnd); !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("the pipe broke, and the restore was told %v", err)
	}
	if filepath.Dir(s.file.Name()) != dir {
		t.Errorf("it is kept as %s", s.file.Name())
	}
	s.Close()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left are %v, %v", left, err)
	}
}

type failing struct{}

func (*failing) Read([]byte) (int, error) { return 0, io.ErrNoProgress }
