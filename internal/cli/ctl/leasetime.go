package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// The commands about a lease's remaining time.

func newLeaseTTL() *cobra.Command {
	c, withKeys := &leaseCommand{}, false
	var syntax *term.KeySyntax
	cmd := c.addTo(&cobra.Command{
		Use:   "ttl ID",
		Short: "Print how much time a lease has left",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.with(cmd, args[0], func(
				ctx context.Context, client *httpclient.Client, id kv.LeaseID,
			) error {
				lease, err := client.LeaseTimeToLive(ctx, id, withKeys)
				if err != nil {
					return noLease(id, err)
				}
				if err := c.print(cmd.OutOrStdout(), lease, withKeys); err != nil ||
					c.output.Value == term.OutputJSON {
					return err
				}
				return term.PrintLines(cmd.OutOrStdout(), lease.Keys, syntax.Show)
			})
		},
	}, term.OutputTable, term.OutputJSON)
	syntax = term.AddKeySyntax(cmd)
	cmd.Flags().BoolVar(&withKeys, "keys", false, "print the keys attached to it, one on each line")
	return cmd
}

func (c *leaseCommand) print(out io.Writer, lease kv.Lease, withKeys bool) error {
	if c.output.Value == term.OutputJSON {
		return term.PrintJSON(out, kvjson.NewLease(lease, withKeys))
	}
	_, err := fmt.Fprintf(out, "lease %d, %d of %d s left\n",
		int64(lease.ID), lease.TTL, lease.Granted)
	return err
}

func newLeaseKeepAlive() *cobra.Command {
	c, once := &leaseCommand{}, false
	cmd := c.addTo(&cobra.Command{
		Use:   "keep-alive ID",
		Short: "Renew a lease until Ctrl-C",
		Long: `Renew a lease whenever a third of its time has passed, until Ctrl-C. The first
renewal is retried for --timeout if the cluster is busy or has no leader. After it, errors are
retried until the lease must have expired. If the cluster says that it is gone, the exit code
is 3.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseLease("ID", args[0])
			if err != nil {
				return err
			}
			client, err := c.open() // one for all renewals: it leaves a node that does not answer
			if err != nil {
				return err
			}
			defer client.Close()
			if once {
				return c.show(cmd, client, renew(cmd.Context(), client, id, c.timeout))
			}
			return c.keepAlive(cmd, client, id)
		},
	}, term.OutputTable, term.OutputJSON)
	cmd.Flags().BoolVar(&once, "once", false, "renew it once, then stop")
	return cmd
}

// keepAlive renews a lease until the command is interrupted, or no renewal has succeeded for
// the lease's time to live. That is unknown before the first one, so the timeout stands in.
func (c *leaseCommand) keepAlive(
	cmd *cobra.Command, client *httpclient.Client, id kv.LeaseID,
) error {
	var renewals sync.WaitGroup
	defer renewals.Wait()
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	answers := make(chan renewal)
	s := renewalSchedule{endpoints: client.Endpoints(), until: time.Now().Add(c.timeout)}
	for {
		select {
		case <-s.expired():
			return cmp.Or(s.failure, kv.Because(kv.ErrTimeout,
				"no renewal was answered within the lease's time, %v", s.granted))
		case <-s.due():
			if s.silent {
				client.AskAnother()
			}
			asked, timeout := s.begin(), min(c.timeout, cmp.Or(s.granted, c.timeout))
			renewals.Go(func() {
				r := renew(ctx, client, id, timeout)
				r.asked = asked
				select {
				case answers <- r:
				case <-ctx.Done():
				}
			})
		case r := <-answers:
			if r.err = c.show(cmd, client, r); errors.Is(r.err, term.ErrInterrupted) {
				return nil
			}
			if goesOn := s.end(r); !goesOn {
				return r.err
			}
			term.Report(cmd.ErrOrStderr(), r.err)
		case <-ctx.Done():
			return nil // this is the normal end
		}
	}
}

// renewal is the outcome of a renewal that began at asked.
type renewal struct {
	asked time.Time
	lease kv.Lease
	err   error
}

// renew renews a lease once.
func renew(
	ctx context.Context, client *httpclient.Client, id kv.LeaseID, timeout time.Duration,
) renewal {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	lease, err := client.LeaseKeepAlive(ctx, id)
	return renewal{lease: lease, err: noLease(id, err)}
}

// show prints a renewal, or returns its error. It may ask a node for the cause, so no renewal
// must begin meanwhile: AskAnother would leave that node.
func (c *leaseCommand) show(cmd *cobra.Command, client *httpclient.Client, r renewal) error {
	if r.err != nil {
		return term.Ended(cmd.Context(), c.withCause(cmd.Context(), client, r.err))
	}
	return c.print(cmd.OutOrStdout(), r.lease, false)
}

// renewalSchedule tells when to renew a lease, and when to give up. Renewals may overlap: a node
// that is slow can't be told from one that hangs, so it keeps its time while another is asked.
type renewalSchedule struct {
	endpoints int
	// granted is 0 before the first success. By until, the last success has run out.
	granted time.Duration
	until   time.Time
	// asked is when the last renewal began. silent is true if it runs, and renewed that one has
	// succeeded since. failure is the last error since a success.
	asked           time.Time
	silent, renewed bool
	failure         error
}

// retryMin is the least time between a renewal without success and the next.
const retryMin = 100 * time.Millisecond

// due returns a channel for the time of the next renewal, nil while the first one runs.
func (s *renewalSchedule) due() <-chan time.Time {
	pause := max(s.granted/3, time.Second)
	switch {
	case s.granted == 0 && s.silent:
		return nil
	case s.granted > 0 && !s.renewed: // each endpoint gets its turn in the time that is left
		pause = max((s.granted-pause)/time.Duration(s.endpoints+1), retryMin)
	}
	return time.After(time.Until(s.asked.Add(pause)))
}

// expired returns a channel for the end of the lease, nil if that is unknown.
func (s *renewalSchedule) expired() <-chan time.Time {
	if s.granted == 0 {
		return nil
	}
	return time.After(time.Until(s.until))
}

// begin notes that a renewal begins, and returns the time.
func (s *renewalSchedule) begin() time.Time {
	s.asked, s.silent, s.renewed = time.Now(), true, false
	return s.asked
}

// end notes the outcome of a renewal, and reports whether the lease may still be kept.
func (s *renewalSchedule) end(r renewal) (goesOn bool) {
	if s.failure = r.err; r.err == nil {
		s.granted = time.Duration(r.lease.Granted) * time.Second
		s.until, s.silent, s.renewed = time.Now().Add(s.granted), false, true
		return true
	}
	if r.asked.Equal(s.asked) {
		s.silent = false
	}
	_, gone := errors.AsType[term.NoError](r.err)
	return !gone && (s.granted > 0 || kv.IsTemporary(r.err)) && time.Now().Before(s.until)
}
