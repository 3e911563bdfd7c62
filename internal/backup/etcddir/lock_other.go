//go:build !unix || solaris || aix

package etcddir

import "os"

// tryLock reports true, as this system has no flock.
func tryLock(*os.File) bool { return true }
