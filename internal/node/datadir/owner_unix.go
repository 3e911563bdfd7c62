//go:build unix

package datadir

import (
	"io/fs"
	"os"
	"syscall"
)

// giveTo gives a file that root has made to the owner of another one.
func giveTo(path string, like fs.FileInfo) error {
	owner, ok := like.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(path, int(owner.Uid), int(owner.Gid))
}
