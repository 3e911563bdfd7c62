//go:build !unix

package term

import "io"

// WhenUnread works only on Unix.
func WhenUnread(io.Writer, func()) {}
