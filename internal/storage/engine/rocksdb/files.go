//go:build rocksdb

package rocksdb

/*
#include "binding.h"
#include "files.h"
*/
import "C"

import (
	"errors"
	"io"
	"io/fs"
	"runtime/cgo"
	"strings"
	"syscall"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// files.cc implements RocksDB's file system on these functions.

// answer is the result of an operation on files.
func answer(size int64, err error) C.rocks_result {
	r := C.rocks_result{size: C.size_t(size)}
	switch {
	case err == nil:
		return r
	case errors.Is(err, fs.ErrNotExist):
		r.code = C.ROCKS_MISSING
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		r.code = C.ROCKS_NO_SPACE
	default:
		r.code = C.ROCKS_FAILED
	}
	r.text = C.CString(err.Error())
	return r
}

// opened returns a handle for an open file.
func opened(f io.Closer, err error) C.rocks_result {
	if err != nil {
		return answer(0, err)
	}
	return answer(int64(cgo.NewHandle(f)), nil)
}

func optionsOf(files C.uintptr_t) *engine.Options {
	return cgo.Handle(files).Value().(*engine.Options)
}

//export rocksFilesOpen
func rocksFilesOpen(files C.uintptr_t, name *C.char, how C.int) C.rocks_result {
	disk, path := optionsOf(files).WaitingFS, C.GoString(name)
	switch how {
	case C.FILES_CREATE:
		return opened(disk.Create(path, vfs.WriteCategoryUnspecified))
	case C.FILES_CREATE_IMPATIENT:
		return opened(optionsOf(files).FS.Create(path, vfs.WriteCategoryUnspecified))
	case C.FILES_REOPEN:
		return opened(disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified))
	case C.FILES_DIR:
		return opened(disk.OpenDir(path))
	}
	return opened(disk.Open(path))
}

//export rocksFilesDo
func rocksFilesDo(files C.uintptr_t, what C.int, name, other *C.char) C.rocks_result {
	disk, path := optionsOf(files).WaitingFS, C.GoString(name)
	switch what {
	case C.FILES_STAT, C.FILES_IS_DIR:
		info, err := disk.Stat(path)
		if err != nil {
			return answer(0, err)
		}
		if what == C.FILES_IS_DIR {
			return answer(int64(flag(info.IsDir())), nil)
		}
		return answer(info.Size(), nil)
	case C.FILES_LIST:
		names, err := disk.List(path)
		if err != nil {
			return answer(0, err)
		}
		text := strings.Join(append(names, ""), "\x00")
		r := answer(int64(len(text)), nil)
		r.text = (*C.char)(C.CBytes([]byte(text)))
		return r
	case C.FILES_REMOVE:
		return answer(0, disk.Remove(path))
	case C.FILES_MAKE_DIR:
		return answer(0, disk.MkdirAll(path, 0o755))
	case C.FILES_RENAME:
		return answer(0, disk.Rename(path, C.GoString(other)))
	case C.FILES_LINK:
		return answer(0, disk.Link(path, C.GoString(other)))
	}
	return opened(disk.Lock(path)) // FILES_LOCK
}

func fileOf(file C.uintptr_t) vfs.File { return cgo.Handle(file).Value().(vfs.File) }

//export rocksFileRead
func rocksFileRead(file C.uintptr_t, offset C.uint64_t, buf *C.char, n C.size_t) C.rocks_result {
	got, err := fileOf(file).ReadAt(unsafe.Slice((*byte)(unsafe.Pointer(buf)), n), int64(offset))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return answer(int64(got), err)
}

//export rocksFileWrite
func rocksFileWrite(file C.uintptr_t, data *C.char, n C.size_t) C.rocks_result {
	_, err := fileOf(file).Write(unsafe.Slice((*byte)(unsafe.Pointer(data)), n))
	return answer(0, err)
}

//export rocksFileSync
func rocksFileSync(file C.uintptr_t) C.rocks_result { return answer(0, fileOf(file).Sync()) }

//export rocksFileClose
func rocksFileClose(file C.uintptr_t) C.rocks_result {
	h := cgo.Handle(file)
	err := h.Value().(io.Closer).Close()
	h.Delete()
	return answer(0, err)
}
