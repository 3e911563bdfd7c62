//go:build !linux

package nodelog

import "io"

// newRedirect returns w: only Linux redirects standard error.
func newRedirect(w io.Writer) io.Writer { return w }
