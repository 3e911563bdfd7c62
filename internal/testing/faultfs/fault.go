package faultfs

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Ops is a set of operations.
type Ops uint16

const (
	// Open is opening an existing file, and listing a directory.
	Open Ops = 1 << iota
	// Create is creating a file, a directory or a link, and opening a file for writing.
	Create
	// Remove is removing files and directories.
	Remove
	// Rename is renaming a file; Fault.Files matches the old name.
	Rename
	// Read is reading a file.
	Read
	// Write is writing a file.
	Write
	// Grow is any write that makes the file longer, and any allocation.
	Grow
	// Sync is any operation that makes data or names durable: fsync, fdatasync, and
	// sync_file_range, also of directories.
	Sync
)

const (
	// Space has all operations that fail on a full disk.
	Space = Create | Grow
	// All has all operations.
	All = Open | Create | Remove | Rename | Read | Write | Grow | Sync
)

// Fault describes a fault: its effect, where and how often. The zero value does
// nothing.
type Fault struct {
	// Ops are the operations that fail.
	Ops Ops `json:"ops"`
	// Files must be a part of the path, such as "/log/", ".sst" or "engine/CURRENT". ""
	// is every file.
	Files string `json:"files,omitempty"`
	// From and To limit it to reads and writes that touch the bytes [From, To) of
	// the file. To is 0 for no limit.
	From int64 `json:"from,omitempty"`
	To   int64 `json:"to,omitempty"`
	// Percent is the percentage of the operations that the fault hits; 0 is all of
	// them.
	Percent int `json:"percent,omitempty"`
	// Times is the maximum number of operations that the fault hits; 0 is no limit.
	Times int64 `json:"times,omitempty"`

	// Delay comes before the operation, in nanoseconds.
	Delay time.Duration `json:"delay,omitempty"`
	// Errno is the error of the operation, such as syscall.EIO or syscall.ENOSPC. The
	// operation is then not executed. 0 is no error.
	Errno syscall.Errno `json:"errno,omitempty"`
	// Flip has the bits to flip in one byte of the data read or written: the first byte
	// at or after From or, without a limit, a random one.
	Flip byte `json:"flip,omitempty"`
}

// Handle is an active fault.
type Handle struct {
	fault  Fault
	lifted chan struct{}
	hits   atomic.Int64
	// taken counts the operations for Times, and may exceed it.
	taken atomic.Int64
}

// Hits returns the number of operations that the fault has hit.
func (h *Handle) Hits() int64 { return h.hits.Load() }

// target is an operation in progress: its file, and the bytes that it reads or writes.
type target struct {
	ops    Ops
	path   string
	offset int64
	length int
}

// aimsAt reports whether the fault applies to the operation, apart from Percent and
// Times.
func (f *Fault) aimsAt(t target) bool {
	if f.Ops&t.ops == 0 || !strings.Contains(t.path, f.Files) {
		return false
	}
	if f.To == 0 || t.ops&(Read|Write) == 0 {
		return true
	}
	return t.offset < f.To && t.offset+int64(t.length) > f.From
}

// strike reports whether the fault hits this operation.
func (h *Handle) strike() bool {
	if h.fault.Times > 0 && h.taken.Add(1) > h.fault.Times {
		return false
	}
	h.hits.Add(1)
	return true
}

// wait delays the caller by the fault's delay.
func (h *Handle) wait() {
	if h.fault.Delay <= 0 {
		return
	}
	timer := time.NewTimer(h.fault.Delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-h.lifted:
	}
}

func (h *Handle) failure(operation, path string) error {
	if h.fault.Errno == 0 {
		return nil
	}
	return &fs.PathError{Op: operation, Path: path, Err: h.fault.Errno}
}
