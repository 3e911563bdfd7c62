package cli

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup/archive"
)

// standardInput is the argument for standard input.
const standardInput = "-"

// input is the input of a command: a file, standard input, or a pipe with a path, such
// as a named pipe, /dev/stdin or the shell's <(…). The end of the command's context
// ends a read that waits for data.
type input struct {
	io.Reader
	// name is its name in messages.
	name string
	// file is nil if the input can be read only once. size is then -1.
	file *os.File
	size int64
	// archived is nil if the input is not from an archive.
	archived io.Closer
}

// openInput opens the file at path, or standard input for "-".
func openInput(cmd *cobra.Command, path string) (*input, error) {
	ctx := cmd.Context()
	if path == standardInput {
		in := cmd.InOrStdin()
		open := func() (io.ReadCloser, error) { return io.NopCloser(in), nil }
		return &input{Reader: untilEnded(ctx, open), name: "standard input", size: -1}, nil
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		if info.IsDir() {
			return nil, usagef("%s is a directory, a file is wanted", path)
		}
		open := func() (io.ReadCloser, error) { return os.Open(path) }
		return &input{Reader: untilEnded(ctx, open), name: path, size: -1}, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	in := &input{Reader: &interruptible{ctx, file}, name: path, file: file, size: -1}
	if info, err := file.Stat(); err == nil {
		in.size = info.Size()
	}
	return in, nil
}

// openArchived opens the backup at an address, or the newest one there.
func openArchived(ctx context.Context, address string) (*input, error) {
	found, err := archive.Find(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return &input{Reader: found, name: found.Name, size: found.Bytes, archived: found}, nil
}

// label returns the input's name for the output: the path as given, or the backup that
// was found there.
func (in *input) label(path string) string {
	if in.archived != nil {
		return in.name
	}
	return path
}

// Close closes the file. It was only read, so errors don't matter.
func (in *input) Close() {
	if in.file != nil {
		_ = in.file.Close()
	}
	if in.archived != nil {
		_ = in.archived.Close()
	}
}

// untilEnded reads from the file that open opens, until ctx ends. Opening or reading a
// named pipe blocks until somebody writes to it, and can't be cancelled, so a goroutine
// does both and is left behind.
func untilEnded(ctx context.Context, open func() (io.ReadCloser, error)) io.Reader {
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

// interruptible is a file that can be read until ctx ends.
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

// readInput reads a whole input into memory, for a value or a transaction.
func readInput(cmd *cobra.Command, path string) (name string, content []byte, err error) {
	in, err := openInput(cmd, path)
	if err != nil {
		return path, nil, err
	}
	defer in.Close()
	content, err = io.ReadAll(io.LimitReader(in, valueBytesMax+1))
	switch {
	case err != nil:
		return in.name, nil, ended(cmd.Context(), fmt.Errorf("%s: %w", in.name, err))
	case len(content) > valueBytesMax:
		return in.name, nil, fmt.Errorf("%s holds more than %d bytes, which is the most",
			in.name, valueBytesMax)
	}
	return in.name, content, nil
}
