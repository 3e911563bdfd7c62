package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

type promoteCommand struct {
	*Remote
	request follow.Request
	observe time.Duration
	output  *term.Choice
}

// promoteTimeout is the default of --timeout: the cluster compares all keys first.
const promoteTimeout = time.Hour

func newPromote() *cobra.Command {
	c := &promoteCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "promote",
		Short: "Make a cluster that follows another one serve by itself",
		Long: `Make a cluster that was started with --follow serve by itself. It compares all keys
with the source, fences the source, catches up, and goes on with the next revision.
Its clients see a short pause, and keep their watches, leases and locks.

Once the source is being fenced, the cluster finishes even if this command is killed.
Run it again to see the outcome. (To promote a learner, see miruvor node promote.)`,
		Example: `  miruvor promote --dry-run
  miruvor promote
  miruvor promote --force --dry-run`,
		Args: cobra.NoArgs,
		RunE: c.run,
	}
	c.Remote = AddRemote(cmd)
	flags := cmd.Flags()
	c.timeout, flags.Lookup("timeout").DefValue = promoteTimeout, promoteTimeout.String()
	flags.BoolVar(&c.request.DryRun, "dry-run", false,
		"only compare, and look for clients that still write to the source")
	flags.DurationVar(&c.observe, "observe", follow.ObserveDefault,
		"how long --dry-run looks for them")
	flags.BoolVar(&c.request.Force, "force", false,
		"the source is lost: give up its last writes, and make every\nwatcher list again")
	flags.BoolVar(&c.request.Cancel, "cancel", false,
		"call off a promotion that has not finished, and lift its fence")
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	return cmd
}

func (c *promoteCommand) run(cmd *cobra.Command, args []string) error {
	c.request.ObserveSeconds = c.observe.Seconds()
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		result, err := c.ask(ctx, client, args)
		switch {
		case errors.Is(err, kv.ErrUncertain) && !c.request.DryRun:
			return fmt.Errorf("%w; run the command again to finish it, or to see the outcome", err)
		case err != nil:
			return err
		case c.output.Value == term.OutputJSON:
			return term.PrintJSON(cmd.OutOrStdout(), result)
		}
		c.print(cmd.OutOrStdout(), cmp.Or(strings.Join(args, ""), "the cluster"), &result)
		return nil
	})
}

// ask promotes the tenant that args name, or else the cluster.
func (c *promoteCommand) ask(
	ctx context.Context, client *httpclient.Client, args []string,
) (follow.Result, error) {
	if len(args) > 0 {
		return client.PromoteTenant(ctx, args[0], c.request)
	}
	return client.Promote(ctx, c.request)
}

func (c *promoteCommand) print(out io.Writer, follower string, r *follow.Result) {
	say := func(format string, args ...any) {
		fmt.Fprintln(out, term.Wrapped(fmt.Sprintf(format, args...), term.LineMax, ""))
	}
	if found := r.Comparison; found != nil {
		say("both sides are equal: %s (%s), %s, %s, %s", counted(found.Keys, "key"),
			notation.Size(found.Bytes), counted(int64(found.Leases), "lease"),
			counted(int64(found.Users), "user"), counted(int64(found.Roles), "role"))
	}
	if w := r.Writers; w != nil && w.Direct == 0 {
		say("nobody wrote to the source directly in %g s; %d writes came through this cluster",
			w.Seconds, w.Forwarded)
	} else if w != nil {
		say("! somebody still writes to the source directly: %d of %d writes in %g s. A promotion "+
			"makes them fail. Among the keys:", w.Direct, w.Direct+w.Forwarded, w.Seconds)
		fmt.Fprintln(out, "  "+strings.Join(w.Keys, "\n  "))
	}
	if r.Loss != nil {
		say("%s", describeLoss(r))
	}
	switch source := strings.Join(r.Source, ", "); {
	case r.State != kv.Primary:
		say("not promoted: %s is %s, at revision %d", follower, r.State, int64(r.Revision))
	case r.Loss != nil:
		say("promoted: the revision is raised to %d and compacted, so every watcher lists again",
			int64(r.Loss.RaisedTo))
		say("Keep the old source (%s) stopped. If it returns, it takes writes until this cluster "+
			"reaches and fences it.", source)
	default:
		say("promoted after revision %d; writes were held for %d ms", int64(r.Revision),
			r.PauseMillis)
		say("Now stop the old source (%s), or delete it if it is a tenant. It is fenced by an "+
			"alarm CORRUPT, but an etcd still serves old reads and renews leases. Do not disarm "+
			"that alarm. A Miruvor can instead become the standby, with --follow.", source)
	}
}

func describeLoss(r *follow.Result) string {
	text := fmt.Sprintf("may be lost: all that the source wrote after revision %d",
		int64(r.Revision))
	if seen := r.Loss.SourceRevision; seen > r.Revision {
		text += fmt.Sprintf(" (it was last seen at %d)", int64(seen))
	}
	text += ", and its last changes of leases and users"
	if at := r.Loss.CurrentAt; !at.IsZero() {
		text += ". Every write from before " + at.UTC().Format(time.DateTime) + " UTC is here"
	}
	return text
}
