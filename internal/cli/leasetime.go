package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvjson"
)

// The commands about a lease's remaining time.

func newLeaseTTL() *cobra.Command {
	c, withKeys := &leaseCommand{}, false
	var syntax *keySyntax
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
					c.output.value == outputJSON {
					return err
				}
				return printLines(cmd.OutOrStdout(), lease.Keys, syntax.show)
			})
		},
	}, outputTable, outputJSON)
	syntax = addKeySyntax(cmd)
	cmd.Flags().BoolVar(&withKeys, "keys", false, "print the keys attached to it, one on each line")
	return cmd
}

func (c *leaseCommand) print(out io.Writer, lease kv.Lease, withKeys bool) error {
	if c.output.value == outputJSON {
		return printJSON(out, kvjson.NewLease(lease, withKeys))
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
				_, err := c.renew(cmd, client, id, c.timeout)
				return err
			}
			return c.keepAlive(cmd, client, id)
		},
	}, outputTable, outputJSON)
	cmd.Flags().BoolVar(&once, "once", false, "renew it once, then stop")
	return cmd
}

// keepAlive renews a lease until the command is interrupted, or renewals have failed
// for the lease's time to live. That is unknown before the first one, so the timeout stands in.
func (c *leaseCommand) keepAlive(
	cmd *cobra.Command, client *httpclient.Client, id kv.LeaseID,
) error {
	var granted time.Duration
	until, timeout := time.Now().Add(c.timeout), c.timeout
	for {
		asked := time.Now()
		lease, err := c.renew(cmd, client, id, timeout)
		var gone noError
		switch {
		case err == nil:
			granted = time.Duration(lease.Granted) * time.Second
			until, timeout = asked.Add(granted), min(c.timeout, renewalInterval(granted))
		case errors.Is(err, errInterrupted):
			return nil // this is the normal end
		case errors.As(err, &gone) || !time.Now().Before(until), granted == 0 && !mayPass(err):
			return err
		default:
			report(cmd.ErrOrStderr(), err)
		}
		select {
		case <-time.After(renewalInterval(granted) - time.Since(asked)):
		case <-cmd.Context().Done():
			return nil
		}
	}
}

// renewalInterval is the time between two renewals. None may take longer, so that there is time to
// ask another node.
func renewalInterval(granted time.Duration) time.Duration { return max(granted/3, time.Second) }

// mayPass reports whether an error may end by itself. A wrong address or password does not.
func mayPass(err error) bool {
	return errors.Is(err, kv.ErrNoLeader) || errors.Is(err, kv.ErrTimeout) ||
		errors.Is(err, kv.ErrNotReady) || errors.Is(err, kv.ErrTooManyRequests) ||
		errors.Is(err, kv.ErrStopped)
}

// renew renews a lease once, and prints it.
func (c *leaseCommand) renew(
	cmd *cobra.Command, client *httpclient.Client, id kv.LeaseID, timeout time.Duration,
) (lease kv.Lease, err error) {
	err = c.doWith(cmd, client, timeout, func(ctx context.Context) error {
		if lease, err = client.LeaseKeepAlive(ctx, id); err != nil {
			return noLease(id, err)
		}
		return c.print(cmd.OutOrStdout(), lease, false)
	})
	return lease, err
}
