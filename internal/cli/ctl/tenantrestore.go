package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/timeline"
)

// restoreCommand is tenant restore or tenant rewind.
type restoreCommand struct {
	tenantCommand
	yes, dryRun    bool
	from, user, to string
	quotaBytes     int64
	bump           *term.Bump
	at             *term.At
}

func newTenantRestore() *cobra.Command {
	c := &restoreCommand{}
	cmd := c.addTo(&cobra.Command{
		Use:   "restore NAME FILE",
		Short: "Replace a tenant's data by a backup, or create a tenant from one",
		Long: `Give a tenant the keys and leases of a backup, while other tenants run. FILE is the
backup of a tenant or a cluster, or a snapshot of etcd. It may also be -, or the bucket
or folder of scheduled backups. From these, --at takes the keys of a time.

A tenant that exists keeps its users and limits, and the node saves its earlier data to
a file. A new one gets a user as with miruvor tenant create. The revision is raised above
all that clients can have seen, and compacted, so that they list again. With
--bump-revision 0, a new tenant keeps the revisions of the file, and the history of a
snapshot of etcd.

If the command is interrupted, the tenant has the old data or the new. Run it again.`,
		Example: `  miruvor backup shop.backup --tenant shop
  miruvor tenant restore shop shop.backup
  miruvor tenant restore shop-copy s3://bucket/prefix --from-tenant shop
  miruvor tenant restore shop s3://bucket/prefix --at '2026-05-17 14:30'
  miruvor tenant restore kube1 etcd-snapshot.db --for kube1-apiserver`,
		RunE: c.restore,
	}, 2)
	cmd.ValidArgsFunction = nil // files
	flags := cmd.Flags()
	flags.StringVar(&c.from, "from-tenant", "", "`name` of the tenant in FILE, or \"default\"")
	flags.StringVar(&c.user, "for", "", "give the tenant to this existing `user`")
	term.AddSize(flags, &c.quotaBytes, "quota", 0, "new limit for keys and values")
	c.bump = term.AddBump(cmd)
	flags.BoolVarP(&c.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&c.dryRun, "dry-run", false, dryRunUsage)
	c.at = term.AddAt(cmd, "keys as of this time")
	offline.AddDecryption(cmd)
	return cmd
}

func (c *restoreCommand) restore(cmd *cobra.Command, args []string) error {
	in, err := c.openConfirmed(cmd, args[0], args[1])
	if err != nil {
		return err
	}
	defer in.Close()
	if c.dryRun {
		return c.previewRestore(cmd, args[0], in.Label(args[1]))
	}
	job := httpclient.TenantJob(args[0], "restore", url.Values{
		"from_tenant": {c.from}, "quota_bytes": {strconv.FormatInt(c.quotaBytes, 10)},
	})
	if cmd.Flags().Changed("bump-revision") {
		job.Query.Set("bump_revision", c.bump.String())
	}
	if c.user != "" {
		job.Query.Set("user", c.user)
	}
	job.Body = in
	return c.run(cmd, job, term.Field{"file", in.Label(args[1])})
}

// openConfirmed opens the backup, if the user agrees. With --at it first tells what it has found.
func (c *restoreCommand) openConfirmed(
	cmd *cobra.Command, name, path string,
) (in *term.Input, err error) {
	if c.at.Given() {
		if in, err = offline.OpenTenantAt(cmd, path, cmp.Or(c.from, name), c.at); err != nil {
			return nil, err
		}
	}
	switch err := c.confirm(cmd, name, "by "+path); {
	case err != nil && !errors.Is(err, kv.ErrTenantNotFound):
		if in != nil {
			in.Close()
		}
		return nil, err
	case in == nil:
		return offline.OpenBackup(cmd, path)
	}
	return in, nil
}

func newTenantRewind() *cobra.Command {
	c := &restoreCommand{}
	cmd := c.addTo(&cobra.Command{
		Use:   "rewind NAME --revision REVISION | --at TIME",
		Short: "Return a tenant to an earlier revision or time",
		Long: `Give a tenant the keys that it had earlier, as far back as its last compaction.
The node first saves the tenant to a file, from which miruvor tenant restore brings the
later writes back. The revision is raised and compacted, so that clients list again.`,
		Example: `  miruvor tenant rewind shop --revision 81233
  miruvor tenant rewind kube1 --at '3 minutes ago'`,
		RunE: c.rewind,
	}, 1)
	flags := cmd.Flags()
	flags.Int64("revision", 0, "the revision to return to")
	c.at = term.AddAt(cmd, "the time to return to")
	flags.StringVar(&c.to, "to", "", "--revision or --at")
	flags.Lookup("to").Hidden = true
	cmd.MarkFlagsMutuallyExclusive("revision", "at", "to")
	flags.BoolVarP(&c.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&c.dryRun, "dry-run", false, dryRunUsage)
	return cmd
}

func (c *restoreCommand) rewind(cmd *cobra.Command, args []string) error {
	at, query := c.at, url.Values{}
	if cmd.Flags().Changed("revision") {
		c.to = cmd.Flag("revision").Value.String()
	}
	rev, notNumber := strconv.ParseInt(c.to, 10, 64)
	if notNumber == nil && rev > 0 {
		query.Set("revision", strconv.FormatInt(rev, 10))
	} else if notNumber == nil || c.to == "" && !at.Given() {
		return term.Usagef("give a --revision from 1 on, or a time with --at")
	} else if c.to != "" {
		if err := at.Set(c.to); err != nil {
			return term.Usagef("--to is %q, %v", c.to, err)
		}
	}
	err := at.Resolve(cmd, &rev, func() (m timeline.Moment, err error) {
		err = c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			m, err = client.RevisionAt(httpclient.InTenant(ctx, args[0]), kv.Range{}, at.String())
			return err
		})
		query.Set("at", m.At.Format(time.RFC3339Nano)) // it must not move during the question
		return m, err
	})
	if err == nil && c.dryRun {
		return c.previewRewind(cmd, args[0], kv.Revision(rev))
	}
	if err == nil {
		err = c.confirm(cmd, args[0], fmt.Sprintf("by that of revision %d", rev))
	}
	if err != nil {
		return err
	}
	return c.run(cmd, httpclient.TenantJob(args[0], "rewind", query))
}

// confirm asks before a tenant's data is replaced. It returns kv.ErrTenantNotFound.
func (c *restoreCommand) confirm(cmd *cobra.Command, name, by string) error {
	t, err := c.tenant(cmd, name)
	if err != nil || c.yes || c.dryRun {
		return err
	}
	return term.Confirm(cmd, fmt.Sprintf("Replace all data of the tenant %s, now at revision %d, "+
		"%s?", t.Name, int64(t.Revision), by))
}

// run runs the job, and prints its result after some fields.
func (c *restoreCommand) run(cmd *cobra.Command, job httpclient.Job, fields ...term.Field) error {
	client, err := c.open()
	if err != nil {
		return err
	}
	defer client.Close()
	line, began := term.NewStatusLine(cmd.ErrOrStderr()), time.Now()
	job.SilenceMax, job.Progress = max(c.timeout, time.Second), func(kvjson.JobProgress) {
		line.Show(fmt.Sprint("filling a new shard, ", time.Since(began).Round(time.Second)))
	}
	var t kvjson.RestoredTenant
	err = client.Run(cmd.Context(), job, &t)
	if line.Clear(); err != nil {
		return term.Ended(cmd.Context(), err)
	}
	if c.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), t)
	}
	fields = append(fields, []term.Field{
		{"tenant", t.Name},
		{"keys", fmt.Sprintf("%d, as of revision %d", t.Keys, int64(t.From))},
		{"leases", t.Leases},
		{"revision", int64(t.Revision)},
		{"history", fmt.Sprintf("from revision %d on", int64(max(t.Compacted, 1)))},
	}...)
	if t.Saved != "" {
		fields = append(fields, term.Field{"earlier keys", t.Saved}, term.Field{
			"to go back", fmt.Sprintf("miruvor tenant restore %s FILE, with that file", t.Name),
		})
	}
	if t.Password != "" {
		fields = append(fields, term.Field{"user", t.User}, term.Field{"password", t.Password})
	}
	return term.PrintFields(cmd.OutOrStdout(), fields)
}
