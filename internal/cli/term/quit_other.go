//go:build !unix

package term

import (
	"context"
	"io"
)

// UntilQuit returns ctx: on this system only Ctrl-C quits.
func UntilQuit(ctx context.Context, _ io.Reader, _ io.Writer) (_ context.Context, restore func()) {
	return ctx, func() {}
}
