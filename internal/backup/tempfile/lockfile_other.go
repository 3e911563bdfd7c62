//go:build !unix || solaris || aix

package tempfile

import "os"

// lockFile returns false, as this system has no locks.
func lockFile(*os.File, bool) bool { return false }
