package etcdimport

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/miruvor/miruvor/internal/versions"
)

// retrier repeats the requests to either side, and logs those that keep failing.
type retrier struct {
	versions.Retry
	logger *slog.Logger
}

// retry repeats a request while its error is temporary. what names it in the log and in the error.
func (p *retrier) retry(
	ctx context.Context, what string, request func(context.Context) error,
) error {
	r := p.Retry
	r.Warn = func(err error) {
		p.logger.Warn("request failed, trying again", "request", what, "error", err)
	}
	if err := r.Do(ctx, request); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
