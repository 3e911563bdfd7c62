package ctl

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// The time between two checks for the end of an operation grows with the time that a check takes:
// with a thousand shards, checks would otherwise cost the nodes more than the operation.
const (
	awaitPause       = 300 * time.Millisecond
	awaitPauseMax    = 1500 * time.Millisecond
	awaitPauseFactor = 5
)

// errCalledOff ends a wait: the operation will not be completed.
var errCalledOff = errors.New("called off")

// oldMapMax is how long a node may answer by an old shard map, in which a node is still
// drained or a shard not yet split.
const oldMapMax = 5 * time.Second

// doubt is the time since which all views say that an operation is called off, zero if the
// last one does not.
type doubt struct{ since time.Time }

// lasts takes what a view says, and reports whether no old map can explain that any more.
func (d *doubt) lasts(isCalledOff bool, now time.Time) bool {
	switch {
	case !isCalledOff:
		d.since = time.Time{}
	case d.since.IsZero():
		d.since = now
	}
	return isCalledOff && now.Sub(d.since) >= oldMapMax
}

// progress reports whether an operation is done, and if not, the reason.
type progress func(ctx context.Context, client *httpclient.Client) (bool, string, error)

// lookAt returns the view of one endpoint. If that may be old, the next one is asked the next time:
// this one may be cut off from the others.
func lookAt(ctx context.Context, client *httpclient.Client) (overview.View, error) {
	view, err := client.Cluster(ctx)
	if err == nil && !view.IsCurrent() {
		client.AskAnother()
	}
	return view, err
}

// begun returns nil if a change is made or goes on by itself, and else the error of its request.
func begun(err error) error {
	if errors.Is(err, kv.ErrUnfinished) {
		return nil
	}
	return err
}

// await waits until a long operation is done, and shows its progress. state describes
// the operation, like "n4 is leaving". Without --wait, a --timeout that was given ends it.
func (c *userCommand) await(
	cmd *cobra.Command, endpoints []string, state string, look progress,
) error {
	client, err := httpclient.New(c.options(endpoints...))
	if err != nil {
		return err
	}
	defer client.Close()
	told, answered := "", time.Now()
	wait, _ := cmd.Flags().GetBool("wait") // all callers have it
	bounded, end := !wait && cmd.Flags().Changed("timeout"), time.Now().Add(c.timeout)
	for {
		ctx, cancel := context.WithTimeout(cmd.Context(), c.timeout)
		began := time.Now()
		done, reason, err := look(ctx, client)
		cancel()
		pause := awaitPause
		switch {
		case err == nil && done:
			return nil
		case err == nil:
			answered = time.Now()
			pause = min(max(pause, awaitPauseFactor*answered.Sub(began)), awaitPauseMax)
		case errors.Is(err, errCalledOff):
			return err
		case time.Since(answered) > c.timeout:
			return fmt.Errorf("%s, but nobody tells how far that is: %w", state, err)
		}
		if reason != "" && reason != told {
			fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: %s: %s\n", state, reason)
			told = reason
		}
		if bounded && time.Now().After(end) {
			return kv.Because(kv.ErrUnfinished, "%s, and that goes on: do not stop it yet", state)
		}
		select {
		case <-time.After(pause):
		case <-cmd.Context().Done():
			return context.Cause(cmd.Context())
		}
	}
}
