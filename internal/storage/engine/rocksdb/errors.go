//go:build rocksdb

package rocksdb

/*
#include "binding.h"
#include <stdlib.h>
*/
import "C"

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// wrap turns a result into an error with the failed operation, and reports damaged
// files to the engine's owner. Without an error it costs nothing.
func (e *Engine) wrap(r C.rocks_result, what string) error {
	switch r.code {
	case C.ROCKS_OK:
		return nil
	case C.ROCKS_NOT_FOUND:
		return engine.ErrNotFound
	}
	text := C.GoString(r.text)
	C.free(unsafe.Pointer(r.text))
	err := failure(int(r.code), text, e.dir)
	if errors.Is(err, kv.ErrCorrupt) {
		e.events.corrupt(err)
	}
	return fmt.Errorf("rocksdb: %s: %w", what, err)
}

// wrapKey is like wrap, and adds the key to the error.
func (e *Engine) wrapKey(r C.rocks_result, what string, key []byte) error {
	if r.code == C.ROCKS_OK {
		return nil
	}
	return e.wrap(r, fmt.Sprintf("%s %x", what, key))
}

// RocksDB reports the location of corruption only in its error text.
var (
	badBlock     = regexp.MustCompile(`in (\S+\.sst) offset (\d+)`)
	resizedTable = regexp.MustCompile(
		`Sst file size mismatch: (\S+)\. Size recorded in manifest (\d+), actual size (\d+)`)
	missingTable = regexp.MustCompile(`Can't access (/\d+\.sst)`)
	// RocksDB's last attempt uses the legacy .ldb extension.
	missingOld = regexp.MustCompile(`No such file or directory: .*?(/\d+)\.ldb`)
	anyFile    = regexp.MustCompile(`(\S*/(?:\d+\.sst|MANIFEST-\d+|CURRENT))`)
)

// failure makes an error of RocksDB's code and text, which may name files of dir.
func failure(code int, text, dir string) error {
	switch code {
	case C.ROCKS_NO_SPACE:
		return systemError{text, syscall.ENOSPC}
	case C.ROCKS_CORRUPT:
		return damage(text, dir)
	case C.ROCKS_MISSING:
		return fmt.Errorf("%s: %w", text, fs.ErrNotExist)
	}
	for _, errno := range errnos {
		if strings.Contains(strings.ToLower(text), errno.Error()) {
			return systemError{text, errno}
		}
	}
	return errors.New(text)
}

// errnos are the errors for which a node has advice.
var errnos = []syscall.Errno{
	syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.EDQUOT, syscall.EIO, syscall.EMFILE,
}

// systemError is an OS error recovered from RocksDB's error text.
type systemError struct {
	text  string
	errno syscall.Errno
}

func (e systemError) Error() string { return e.text }

// Unwrap returns the errno.
func (e systemError) Unwrap() error { return e.errno }

// damage returns the damage that an error text reports.
func damage(text, dir string) error {
	if m := badBlock.FindStringSubmatch(text); m != nil {
		offset, _ := strconv.ParseInt(m[2], 10, 64)
		return engine.Damage{File: m[1], Offset: offset, What: "a block fails its checks: " + text}
	}
	if m := resizedTable.FindStringSubmatch(text); m != nil {
		was, _ := strconv.ParseInt(m[2], 10, 64)
		is, _ := strconv.ParseInt(m[3], 10, 64)
		return engine.Damage{
			File: m[1], Offset: min(was, is),
			What: fmt.Sprintf("the file has %d bytes instead of %d", is, was),
		}
	}
	if m := missingTable.FindStringSubmatch(text); m != nil {
		return engine.Damage{File: dir + m[1], What: "the file is missing"}
	}
	if m := missingOld.FindStringSubmatch(text); m != nil {
		return engine.Damage{File: dir + m[1] + ".sst", What: "the file is missing"}
	}
	if m := anyFile.FindStringSubmatch(text); m != nil {
		return engine.Damage{File: m[1], What: text}
	}
	return fmt.Errorf("%w: %s", kv.ErrCorrupt, text)
}

// openDamage converts an error from opening an existing database: a missing file counts
// as damage.
func openDamage(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if m := anyFile.FindString(err.Error()); m != "" {
		return engine.Damage{File: m, What: "the file is missing"}
	}
	return err
}
