package ctl

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/bench"
	"github.com/miruvor/miruvor/internal/cli/bulk"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// cleaning deletes the keys of a run: all with its prefixes, which are unique.
type cleaning struct {
	remote   *Remote
	prefixes []string
	line     *term.StatusLine
	// answered is the time of the cluster's last success, in nanoseconds since 1970.
	answered atomic.Int64
	next     atomic.Int64
	deleted  atomic.Int64
}

// cleaners is the number of parallel requests of a cleaning.
const cleaners = 16

func (b *benchCommand) newCleaning(prefixes []string, line *term.StatusLine) *cleaning {
	return &cleaning{remote: b.Remote, prefixes: prefixes, line: line}
}

// run deletes the keys. If unsure, it repeats that until no new keys appear: puts whose
// answers were lost may still be applied.
func (c *cleaning) run(ctx context.Context, unsure bool) error {
	defer c.line.Clear()
	client, err := c.remote.open()
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		before := c.deleted.Load()
		if err := c.sweep(ctx, client); err != nil {
			return err
		}
		if !unsure || c.deleted.Load() == before {
			return nil
		}
	}
}

// sweep deletes the keys with each prefix. It stops at the first error.
func (c *cleaning) sweep(ctx context.Context, client *httpclient.Client) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.next.Store(0)
	c.answered.Store(time.Now().UnixNano())
	var workers sync.WaitGroup
	for range cleaners {
		workers.Go(func() {
			for ctx.Err() == nil {
				at := int(c.next.Add(1)) - 1
				if at >= len(c.prefixes) {
					return
				}
				if err := c.clean(ctx, client, c.prefixes[at]); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// clean deletes the keys with a prefix. It retries temporary errors until no deletion
// has succeeded for the time of a request timeout.
func (c *cleaning) clean(ctx context.Context, client *httpclient.Client, prefix string) error {
	keys := kv.PrefixRange([]byte(prefix))
	for {
		request, cancel := context.WithTimeout(ctx, c.remote.timeout)
		resp, err := client.Txn(request, bulk.DeletionOf(keys))
		cancel()
		deleted := int64(0)
		switch {
		case err == nil:
			deleted = resp.Results[0].Delete.Deleted
		case errors.Is(err, kv.ErrTooLarge):
			parts := bulk.NewDeletion(client, c.remote.timeout, keys, func(int64) {})
			err = parts.Run(ctx)
			deleted = parts.Deleted
		}
		if err == nil {
			c.answered.Store(time.Now().UnixNano())
			c.line.Show("deleting test keys, " + notation.Grouped(c.deleted.Add(deleted)) + " done")
			return nil
		}
		idle := time.Since(time.Unix(0, c.answered.Load()))
		if !kv.IsTemporary(err) && !errors.Is(err, httpclient.ErrUnreachable) ||
			idle >= c.remote.timeout {
			return err
		}
		if err := bulk.Backoff(ctx); err != nil {
			return err
		}
	}
}

// removal returns the command that deletes the keys of a run.
func (b *benchCommand) removal(run string) string {
	command := "miruvor bench --remove " + run
	if b.config.Prefix != "" {
		command += " --prefix " + term.Quoted(b.config.Prefix)
	}
	if endpoints := strings.Join(b.endpoints, ","); endpoints != EndpointDefault {
		command += " --endpoints " + endpoints
	}
	return command
}

// removeRun deletes the keys of a killed run.
func (b *benchCommand) removeRun(cmd *cobra.Command) error {
	if !bench.IsRun(b.remove) {
		return term.Usagef("--remove is %q, it must be the name of a run, such as 7x2kq", b.remove)
	}
	line := term.NewStatusLine(cmd.ErrOrStderr())
	left := b.newCleaning(bench.PrefixesOf(b.remove, b.config.Prefix), line)
	if err := left.run(cmd.Context(), false); err != nil {
		return term.Ended(cmd.Context(), err)
	}
	if b.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), struct {
			Deleted int64 `json:"deleted"`
		}{left.deleted.Load()})
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "deleted %d\n", left.deleted.Load())
	return err
}
