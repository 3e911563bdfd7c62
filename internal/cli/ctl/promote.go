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
	"github.com/miruvor/miruvor/internal/node/overview"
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
		"only compare, and look for clients that still use the source")
	flags.DurationVar(&c.observe, "observe", follow.ObserveDefault,
		"how long --dry-run looks for them")
	flags.BoolVar(&c.request.Force, "force", false,
		"the source is lost: give up its last writes, and make every\nwatcher list again")
	flags.BoolVar(&c.request.Cancel, "cancel", false,
		"call off a promotion that has not finished, and lift its fence")
	flags.BoolVar(&c.request.StartOver, "start-over", false,
		"do not promote: the source has another history, so save\n"+
			"the keys here to a file, and copy it")
	flags.BoolVar(&c.request.Fence, "fence", false,
		"after a promotion: fence the old source again,\nand let it become the standby")
	flags.BoolVar(&c.request.SourceGone, "source-gone", false,
		"after a promotion: the old source is stopped for good,\nso stop watching its fence")
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	return cmd
}

func (c *promoteCommand) run(cmd *cobra.Command, args []string) error {
	c.request.ObserveSeconds = c.observe.Seconds()
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		result, err := c.ask(ctx, client, args)
		follower := cmp.Or(strings.Join(args, ""), "the cluster")
		switch {
		case errors.Is(err, kv.ErrUncertain) && !c.request.DryRun:
			return fmt.Errorf("%w; the source may be fenced. Run the command again to finish it, "+
				"or to see the outcome", err)
		case err != nil:
			return err
		case c.isMisdirected(&result):
			return fmt.Errorf("%s. To switch to a standby, run the command with that one's "+
				"--endpoints", describeEarlier(follower, &result))
		case c.output.Value == term.OutputJSON:
			return term.PrintJSON(cmd.OutOrStdout(), result)
		}
		c.print(cmd.OutOrStdout(), follower, &result)
		return nil
	})
}

// isMisdirected reports whether the command has asked a primary for a promotion, and is not the
// repetition of one that was interrupted: the old source is settled, or there is a standby.
func (c *promoteCommand) isMisdirected(r *follow.Result) bool {
	if r.Earlier == nil || c.request.Fence || c.request.SourceGone {
		return false
	}
	return r.Earlier.HasStandby || r.SourceFence == kv.SourceFollows ||
		r.SourceFence == kv.SourceGone
}

func describeEarlier(follower string, r *follow.Result) string {
	text := follower + " is the primary already: it was promoted"
	if r.Revision > 0 {
		text += fmt.Sprintf(" after revision %d", int64(r.Revision))
	}
	if at := r.Earlier.At; !at.IsZero() {
		text += " at " + at.Local().Format(time.DateTime+" MST")
	}
	return text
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
	for _, line := range describeClients(r.Clients) {
		say("%s", line)
	}
	for _, obstacle := range r.Obstacles {
		say("! %s", obstacle)
	}
	if r.Loss != nil {
		say("%s", describeLoss(r))
		for _, doubt := range r.Loss.Doubts {
			say("! %s", doubt)
		}
	}
	if r.Tenants > 0 {
		say("this includes %s, each with revisions of its own", counted(int64(r.Tenants), "tenant"))
	}
	if len(r.LostTenants) > 0 {
		say("! tenants that have no whole copy here, and are lost after a promotion: %s. Then "+
			"restore or delete them", strings.Join(r.LostTenants, ", "))
	}
	if len(r.FencedTenants) > 0 {
		say("! tenants that were moving in or out, and are fenced after the promotion, since a "+
			"third cluster may take their writes: %s. Then see miruvor tenant show",
			strings.Join(r.FencedTenants, ", "))
	}
	switch {
	case c.request.StartOver:
		say("starting over: %s saves its keys to a file, and copies its source again", follower)
	case r.State != kv.Primary && r.Revision == 0:
		say("not promoted: %s is %s", follower, r.State)
	case r.State != kv.Primary:
		say("not promoted: %s is %s, at revision %d", follower, r.State, int64(r.Revision))
	case r.Earlier != nil:
		say("%s", describeEarlier(follower, r))
	case r.Loss != nil:
		say("promoted: the revision is raised to %d and compacted, so every watcher lists again",
			int64(r.Loss.RaisedTo))
	default:
		say("promoted after revision %d; writes were held for %d ms", int64(r.Revision),
			r.PauseMillis)
	}
	if text := describeFence(r); text != "" {
		say("%s", text)
	}
}

func describeClients(c *follow.Clients) (lines []string) {
	if c == nil {
		return nil
	}
	if c.Renewed > 0 {
		lines = append(lines, fmt.Sprintf("! somebody still renews %s at the source directly. "+
			"A fenced etcd allows that, so a lock would get two holders. Among the IDs: %s",
			counted(int64(c.Renewed), "lease"), strings.Join(c.IDs, ", ")))
	}
	if others := c.Leases - c.Renewed; others > 0 {
		lines = append(lines, fmt.Sprintf("not renewed through this cluster: %s. If a client "+
			"renews one at the source, it ends here unnoticed", counted(int64(others), "lease")))
	}
	switch {
	case c.Watches == nil:
		lines = append(lines, "whether somebody watches at the source is unknown")
	case *c.Watches > 0:
		lines = append(lines, fmt.Sprintf("! watches of clients or other standbys at the source: "+
			"%d. They get no events after a promotion", *c.Watches))
	}
	return lines
}

func describeFence(r *follow.Result) string {
	source := strings.Join(r.Source, ", ")
	switch {
	case r.State != kv.Primary:
	case r.SourceFence == kv.SourceWritable:
		return fmt.Sprintf("! the old source (%s) takes writes again. Stop it, or repeat this "+
			"command with --fence.", source)
	case r.SourceFence == kv.SourceDenied:
		return fmt.Sprintf("! the old source (%s) runs and may take writes. It refuses the "+
			"credentials, so it can't be fenced. Stop it.", source)
	case r.SourceFence == kv.SourceUnknown:
		return fmt.Sprintf("The old source (%s) may take writes. Keep it stopped, or start it "+
			"with --follow as the standby. If it is gone for good, say so with --source-gone.",
			source)
	case r.SourceFence == kv.SourceFenced:
		return fmt.Sprintf("Now stop the old source (%s), or delete it if it is a tenant, and "+
			"say so with --source-gone. It is fenced by an alarm CORRUPT, but an etcd still "+
			"serves old reads and renews leases. Do not disarm that alarm. A Miruvor can instead "+
			"become the standby, with --follow.", source)
	}
	return overview.FenceText(&kv.FollowStatus{State: r.State, SourceFence: r.SourceFence})
}

func describeLoss(r *follow.Result) string {
	text := fmt.Sprintf("may be lost: all that the source wrote after revision %d",
		int64(r.Revision))
	if seen := r.Loss.SourceRevision; seen > r.Revision {
		text += fmt.Sprintf(" (it was last seen at %d)", int64(seen))
	}
	text += ", and its last changes of leases and users"
	if at := r.Loss.CurrentAt; !at.IsZero() {
		return text + ". The copy was last current at " + at.UTC().Format(time.DateTime) + " UTC"
	}
	return text + ". How far the copy was behind is unknown"
}
