//go:build unix

package process

import "syscall"

// othersMask has the permissions of everybody except the owner.
const othersMask = 0o077

// keepFilesPrivate restricts all new files and directories of the process to its user:
// nearly all of them have keys. A stricter umask stays.
func keepFilesPrivate() {
	syscall.Umask(syscall.Umask(othersMask) | othersMask)
}
