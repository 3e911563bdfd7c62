//go:build !unix

package process

// keepFilesPrivate does nothing on this system.
func keepFilesPrivate() {}
