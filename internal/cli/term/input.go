package term

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup/archive"
)

// StandardInput is the argument for standard input.
const StandardInput = "-"

// Input is the input of a command: a file, standard input, or a pipe with a path, such
// as a named pipe, /dev/stdin or the shell's <(…). The end of the command's context
// ends a read that waits for data.
type Input struct {
	io.Reader
	// Name is its name in messages.
	Name string
	// File is nil if the input can be read only once. Size is -1 if unknown.
	File *os.File
	Size int64
	// opened is closed in place of File, which decryption sets to nil.
	opened     io.Closer
	isArchived bool
}

// OpenInput opens the file at path, or standard input for "-".
func OpenInput(cmd *cobra.Command, path string) (*Input, error) {
	ctx := cmd.Context()
	if path == StandardInput {
		in := cmd.InOrStdin()
		open := func() (io.ReadCloser, error) { return io.NopCloser(in), nil }
		return &Input{Reader: UntilEnded(ctx, open), Name: "standard input", Size: -1}, nil
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		if info.IsDir() {
			return nil, Usagef("%s is a directory, a file is wanted", path)
		}
		open := func() (io.ReadCloser, error) { return os.Open(path) }
		return &Input{Reader: UntilEnded(ctx, open), Name: path, Size: -1}, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	in := &Input{Reader: &interruptible{ctx, file}, Name: path, File: file, Size: -1, opened: file}
	if info, err := file.Stat(); err == nil {
		in.Size = info.Size()
	}
	return in, nil
}

// OpenArchived opens the backup at an address, or the newest one there.
func OpenArchived(ctx context.Context, address string) (*Input, error) {
	found, err := archive.Find(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return &Input{
		Reader: found, Name: found.Name, Size: found.Bytes, opened: found, isArchived: true,
	}, nil
}

// Label returns the input's name for the output: the path as given, or the backup that
// was found there.
func (in *Input) Label(path string) string {
	if in.isArchived {
		return in.Name
	}
	return path
}

// Close closes the file. It was only read, so errors don't matter.
func (in *Input) Close() {
	if in.opened != nil {
		_ = in.opened.Close()
	} else if in.File != nil {
		_ = in.File.Close()
	}
}

// UntilEnded reads from the file that open opens, until ctx ends. Opening or reading a
// named pipe blocks until somebody writes to it, and can't be cancelled, so a goroutine
// does both and is left behind.
func UntilEnded(ctx context.Context, open func() (io.ReadCloser, error)) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		from, err := open()
		if err == nil {
			_, err = io.Copy(w, from)
			_ = from.Close() // it was only read
		}
		w.CloseWithError(err)
	}()
	return r
}

// Interruptible returns a file that can be read until ctx ends.
func Interruptible(ctx context.Context, f *os.File) io.ReadSeeker { return &interruptible{ctx, f} }

type interruptible struct {
	ctx context.Context
	*os.File
}

// Read implements io.Reader.
func (f *interruptible) Read(p []byte) (int, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	return f.File.Read(p)
}

// ReadInput reads a whole input into memory, for a value or a transaction.
func ReadInput(cmd *cobra.Command, path string) (name string, content []byte, err error) {
	in, err := OpenInput(cmd, path)
	if err != nil {
		return path, nil, err
	}
	defer in.Close()
	content, err = io.ReadAll(io.LimitReader(in, ValueBytesMax+1))
	switch {
	case err != nil:
		return in.Name, nil, Ended(cmd.Context(), fmt.Errorf("%s: %w", in.Name, err))
	case len(content) > ValueBytesMax:
		return in.Name, nil, fmt.Errorf("%s holds more than %d bytes, which is the most",
			in.Name, ValueBytesMax)
	}
	return in.Name, content, nil
}

// ValueBytesMax bounds values from files and standard input; servers accept less.
const ValueBytesMax = 64 << 20
