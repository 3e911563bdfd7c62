package ctl

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func newTenant() *cobra.Command {
	return term.WithSubcommands(&cobra.Command{
		Use:   "tenant",
		Short: "Run many etcds in one cluster",
		Long: `A tenant has its own keys, revisions, compaction, leases and quota. The user or the
certificate of a client decides its tenant, so authentication must be enabled.`,
		Example: `  miruvor tenant create shop --user root
  miruvor scan --tenant shop --user root`,
	},
		newTenantCreate(), newTenantList(), newTenantShow(), newTenantSet(), newTenantDelete(),
		newTenantRestore(), newTenantRewind(), newTenantPromote(),
	)
}

// tenantCommand has the common parts of the commands for tenants.
type tenantCommand struct{ userCommand }

func (c *tenantCommand) addTo(cmd *cobra.Command, args int) *cobra.Command {
	c.userCommand.addTo(cmd, args).Args = cobra.MatchAll(cobra.ExactArgs(args), hasName)
	return cmd
}

func hasName(_ *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "" {
		return term.Usagef("NAME is empty")
	}
	return nil
}

// showTenant sends a request, and prints the result as JSON or as text.
func showTenant[T any](
	c *tenantCommand, cmd *cobra.Command,
	request func(context.Context, *httpclient.Client) (T, error), text func(io.Writer, T) error,
) error {
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		answer, err := request(ctx, client)
		switch {
		case err != nil:
			return err
		case c.output.Value == term.OutputJSON:
			return term.PrintJSON(cmd.OutOrStdout(), answer)
		}
		return text(cmd.OutOrStdout(), answer)
	})
}

// tenantFlags are the flags of both create and set.
type tenantFlags struct {
	users      []string
	quotaBytes int64
	share      *shareFlags
	follow     *followFlags
}

func addTenantFlags(cmd *cobra.Command) *tenantFlags {
	f := &tenantFlags{share: addShareFlags(cmd), follow: addFollowFlags(cmd)}
	cmd.Flags().StringArrayVar(&f.users, "for", nil,
		"give the tenant to this existing `user`; may be repeated")
	term.AddSize(cmd.Flags(), &f.quotaBytes, "quota", 0,
		"limit for keys and values, old versions included; 2GiB at first")
	return f
}

// change returns what the flags change in a tenant that has a share.
func (f *tenantFlags) change(cmd *cobra.Command, share kv.Share) kvjson.TenantChange {
	change := kvjson.TenantChange{Users: f.users}
	if cmd.Flags().Changed("quota") {
		change.QuotaBytes = &f.quotaBytes
	}
	if f.share.given() {
		change.Share = new(f.share.apply(share))
	}
	return change
}

func newTenantCreate() *cobra.Command {
	c, req := &tenantCommand{}, kvjson.TenantRequest{}
	cmd := c.addTo(&cobra.Command{
		Use:   "create NAME",
		Short: "Create a tenant, and print its credentials",
		Long: `Create a tenant, and a user of the same name with a random password. With --for, an
existing user gets the tenant instead. That is refused if the user has keys, which
--prefix takes along.`,
		Example: `  miruvor tenant create shop --quota 4GiB
  miruvor tenant create kube1 --no-password    # for a certificate with CN=kube1
  miruvor tenant create blog --for ann
  miruvor tenant create kube2 --prefix /kube2/    # divide a shared store
  miruvor tenant create old --follow 10.1.0.1:2379    # move an etcd in`,
	}, 1)
	flags := addTenantFlags(cmd)
	cmd.Flags().BoolVar(&req.NoPassword, "no-password", false,
		"the new user signs in with a client certificate")
	cmd.Flags().BoolVar(&req.Adopt, "adopt", false, "take the detached shard of this name")
	cmd.Flags().StringVar(&req.Prefix, "prefix", "",
		"take the keys under this prefix from default, with their users")
	cmd.MarkFlagsMutuallyExclusive("for", "no-password")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req.Name, req.TenantChange = args[0], flags.change(cmd, kv.Share{})
		var err error
		if req.Follow, err = flags.follow.source(); err != nil {
			return err
		}
		if req.Prefix != "" && !cmd.Flags().Changed("timeout") {
			c.timeout = max(c.timeout, time.Hour) // the keys are copied first
		}
		create := func(ctx context.Context, to *httpclient.Client) (kvjson.CreatedTenant, error) {
			return to.CreateTenant(ctx, req)
		}
		return showTenant(c, cmd, create, printCredentials)
	}
	return cmd
}

func newTenantList() *cobra.Command {
	c := &tenantCommand{}
	return c.addTo(&cobra.Command{
		Use:   "list",
		Short: "List the tenants",
		RunE: func(cmd *cobra.Command, _ []string) error {
			list := func(ctx context.Context, client *httpclient.Client) (kvjson.Tenants, error) {
				tenants, err := client.Tenants(ctx)
				return kvjson.Tenants{Tenants: tenants}, err
			}
			return showTenant(c, cmd, list, printTenants)
		},
	}, 0)
}

func newTenantShow() *cobra.Command {
	c := &tenantCommand{}
	return c.addTo(&cobra.Command{
		Use:   "show NAME",
		Short: "Print a tenant's users, size and limits",
		RunE: func(cmd *cobra.Command, args []string) error {
			get := func(ctx context.Context, client *httpclient.Client) (kvjson.Tenant, error) {
				return client.Tenant(ctx, args[0])
			}
			return showTenant(c, cmd, get, printTenant)
		},
	}, 1)
}

func newTenantSet() *cobra.Command {
	c := &tenantCommand{}
	cmd := c.addTo(&cobra.Command{
		Use:     "set NAME",
		Short:   "Change a tenant's quota and limits, or add users",
		Example: "  miruvor tenant set shop --quota 8GiB --weight 2",
	}, 1)
	flags := addTenantFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		source, err := flags.follow.source()
		if err != nil {
			return err
		}
		if source == nil && len(flags.users) == 0 &&
			!cmd.Flags().Changed("quota") && !flags.share.given() {
			return term.Usagef("nothing to set: give --quota, --for, --weight or a limit")
		}
		if cmd.Flags().Changed("quota") && flags.quotaBytes == 0 {
			return term.Usagef("--quota: a tenant always has one, of up to %dGiB",
				kv.TenantQuotaMax>>30)
		}
		set := func(ctx context.Context, client *httpclient.Client) (kvjson.Tenant, error) {
			t, err := client.Tenant(ctx, args[0])
			if err != nil {
				return t, err
			}
			change := flags.change(cmd, t.Share)
			change.Follow = source
			return client.SetTenant(ctx, args[0], change)
		}
		return showTenant(c, cmd, set, printTenant)
	}
	return cmd
}

func newTenantDelete() *cobra.Command {
	c, yes, dryRun := &tenantCommand{}, false, false
	cmd := c.addTo(&cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a tenant with all its keys",
		Long: `Delete a tenant with its keys, history and leases, and the user that was created
with it. Its other users may do nothing until they get another tenant.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun || !yes && term.CanAsk(cmd) {
				if err := c.confirmDelete(cmd, args[0], dryRun); err != nil || dryRun {
					return err
				}
			}
			return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
				err := client.DeleteTenant(ctx, args[0])
				if err == nil && term.CanAsk(cmd) {
					fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: deleted the tenant", args[0])
				}
				return err
			})
		},
	}, 1)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	return cmd
}

// confirmDelete asks before a tenant is deleted, or for a dry run prints what would be lost.
func (c *tenantCommand) confirmDelete(cmd *cobra.Command, name string, dryRun bool) error {
	t, err := c.tenant(cmd, name)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("the tenant %s with %s", t.Name, keysOfTenant(&t))
	if dryRun {
		return c.printDryRun(cmd, tenantDryRun{Action: "delete", Name: name, Now: &t}, what)
	}
	return term.Confirm(cmd, "Delete "+what+"?")
}

func (c *tenantCommand) tenant(cmd *cobra.Command, name string) (t kvjson.Tenant, err error) {
	err = c.do(cmd, func(ctx context.Context, client *httpclient.Client) (err error) {
		t, err = client.Tenant(ctx, name)
		return err
	})
	return t, err
}

func keysOfTenant(t *kvjson.Tenant) string {
	keys := countOfKeys(t.Keys)
	if t.Revision == 0 || t.State == kvjson.TenantLost { // no replica knows them
		if keys = "all its keys"; t.Prefix != "" {
			keys += ", also those that default may still have"
		}
	}
	return keys
}
