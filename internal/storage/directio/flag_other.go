//go:build !linux

package directio

import "github.com/cockroachdb/pebble/v2/vfs"

// directFlag is 0: all writes are ordinary ones.
const directFlag = 0

// ReadDirectly has an effect only on Linux.
func ReadDirectly(vfs.File) {}
