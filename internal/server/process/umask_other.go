//go:build !unix

package process

// KeepFilesPrivate does nothing on this system.
func KeepFilesPrivate() {}
