package ctl

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

func newLease() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lease",
		Short: "Grant, renew, inspect and revoke leases",
		Long: `A lease has a time to live (TTL). Keys can be attached to it; when it expires or is
revoked they are all deleted, at one revision.

Lease ids are decimal here, and hexadecimal in etcdctl. Both are accepted: an id with
letters in it, or with 0x before it, is hexadecimal. For etcdctl, write $(printf %x ID).
A negative id comes after two dashes: miruvor lease ttl -- -42.`,
		Example: `  lease=$(miruvor lease grant 60)
  miruvor put session/ann here --lease $lease
  miruvor lease keep-alive $lease`,
	}
	return term.WithSubcommands(cmd, newLeaseGrant(), newLeaseKeepAlive(), newLeaseTTL(),
		newLeaseRevoke(), newLeaseList())
}

// parseLease returns the lease of an argument or flag called name.
func parseLease(name, text string) (kv.LeaseID, error) {
	id, err := notation.Lease(text)
	if err != nil {
		return 0, term.Usagef("%s is %q, %w", name, text, err)
	}
	return kv.LeaseID(id), nil
}

// noLease returns a noError for a lease that does not exist.
func noLease(id kv.LeaseID, err error) error {
	if errors.Is(err, kv.ErrLeaseNotFound) {
		return term.Nof("there is no lease %d%s", int64(id), notation.LeaseAdvice(int64(id)))
	}
	return err
}

// leaseCommand has the common parts of the commands for leases.
type leaseCommand struct {
	*Remote
	output *term.Choice
}

func (c *leaseCommand) addTo(cmd *cobra.Command, outputs ...string) *cobra.Command {
	c.Remote, c.output = AddRemote(cmd), term.NewChoice(outputs...)
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	return cmd
}

// with sends a request about the lease in an argument.
func (c *leaseCommand) with(
	cmd *cobra.Command, arg string,
	request func(context.Context, *httpclient.Client, kv.LeaseID) error,
) error {
	id, err := parseLease("ID", arg)
	if err != nil {
		return err
	}
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		return request(ctx, client, id)
	})
}

func newLeaseGrant() *cobra.Command {
	c, id := &leaseCommand{}, ""
	cmd := c.addTo(&cobra.Command{
		Use:     "grant TTL",
		Short:   "Create a lease and print its id",
		Long:    "Create a lease and print its id. TTL is in seconds, or a duration like 5m.",
		Example: "  miruvor lease grant 60\n  miruvor lease grant 5m --id 81",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var req kv.LeaseGrantRequest
			var err error
			if req.TTL, err = parseTTL(args[0]); err != nil {
				return err
			}
			if id != "" {
				if req.ID, err = parseLease("--id", id); err != nil {
					return err
				}
			}
			return c.grant(cmd, req)
		},
	}, term.OutputRaw, term.OutputJSON)
	cmd.Flags().StringVar(&id, "id", "", "the id of the lease, else the cluster chooses one")
	return cmd
}

// parseTTL parses a number of seconds or a duration, which is rounded up.
func parseTTL(text string) (int64, error) {
	seconds, err := notation.TTL(text)
	if err != nil {
		return 0, term.Usagef("TTL is %q, it must be a number of seconds from 1 to %d, "+
			"or a duration like 5m", text, kv.LeaseTTLMax)
	}
	return seconds, nil
}

func (c *leaseCommand) grant(cmd *cobra.Command, req kv.LeaseGrantRequest) error {
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		lease, err := client.LeaseGrant(ctx, req)
		if err != nil {
			return err
		}
		if c.output.Value == term.OutputJSON {
			return term.PrintJSON(cmd.OutOrStdout(), kvjson.NewLease(lease, false))
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), int64(lease.ID))
		return err
	})
}

func newLeaseRevoke() *cobra.Command {
	c := &leaseCommand{}
	return c.addTo(&cobra.Command{
		Use:   "revoke ID",
		Short: "End a lease and delete its keys",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.with(cmd, args[0], func(
				ctx context.Context, client *httpclient.Client, id kv.LeaseID,
			) error {
				revision, err := client.LeaseRevoke(ctx, id)
				if err != nil {
					return noLease(id, err)
				}
				return printRevision(cmd, c.output, revision)
			})
		},
	}, term.OutputTable, term.OutputJSON)
}

// printRevision prints the result of a command that returns only a revision.
func printRevision(cmd *cobra.Command, output *term.Choice, revision kv.Revision) error {
	if output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), struct {
			Revision kv.Revision `json:"revision"`
		}{revision})
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "revision %d\n", int64(revision))
	return err
}

func newLeaseList() *cobra.Command {
	c := &leaseCommand{}
	return c.addTo(&cobra.Command{
		Use:   "list",
		Short: "Print the ids of all leases",
		Args:  cobra.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
				list, err := client.Leases(ctx)
				if err != nil {
					return err
				}
				if c.output.Value == term.OutputJSON {
					return term.PrintJSON(cmd.OutOrStdout(), kvjson.NewLeases(list))
				}
				return term.PrintLines(cmd.OutOrStdout(), list.IDs, func(id kv.LeaseID) string {
					return strconv.FormatInt(int64(id), 10)
				})
			})
		},
	}, term.OutputTable, term.OutputJSON)
}
