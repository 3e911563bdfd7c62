package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/cli/etcdimport"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server/nodelog"
)

const importText = `Copy all keys and leases of an etcd, as of one revision, into the cluster that
runs at --endpoints. The source is a running etcd, or any server with its API, or FILE: a
snapshot of etcdctl snapshot save, or a backup of Miruvor. With --follow, every later
change of a running etcd is applied too, in order, until Ctrl-C.

miruvor restore takes the same files, but founds a new cluster, which has their revisions,
history, users and roles. An import adds keys to a cluster that has others, or none.
FILE needs free space for up to twice its data where temporary files are (TMPDIR).

To continue an import that ended early, run the same command again: its position is
stored in a key of the target until the import has finished. Keys start at version 1
and get new revisions, above those of the source. --abandon gives up an unfinished import.

To cut over: run with --follow until the lag is small. Stop what writes to etcd.
End the import with Ctrl-C, and run it with --until-idle 5s --verify: when that
exits with 0, all is there. Start what you stopped with the new addresses.`

type importCommand struct {
	*Remote
	*term.KeySyntax
	from               sourceFlags
	prefix, fromTenant string
	dryRun, abandons   bool
	yes                bool
	options            etcdimport.Options
	output             *term.Choice
}

func newImport() *cobra.Command {
	m := &importCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "import FILE | http://etcd:2379",
		Short: "Copy all keys of a snapshot or a running etcd, and follow its changes",
		Long:  importText,
		Example: `  miruvor import --from http://10.0.0.1:2379,http://10.0.0.2:2379
  miruvor import http://10.0.0.1:2379 --follow
  miruvor import http://10.0.0.1:2379 --until-idle 5s --verify
  miruvor import etcd.snapshot --prefix app/ --verify`,
		Args: cobra.MaximumNArgs(1),
		RunE: m.run,
	}
	m.Remote, m.KeySyntax = AddRemote(cmd), term.AddKeySyntax(cmd)
	m.from.add(cmd)
	offline.AddDecryption(cmd)
	m.options.Limits = kv.DefaultLimits
	flags, o := cmd.Flags(), &m.options
	flags.StringVar(&m.prefix, "prefix", "", "only the keys that begin with this")
	flags.StringVar(&m.fromTenant, "from-tenant", "",
		"`name` of the tenant in FILE, if it is not that of --tenant")
	flags.BoolVar(&o.Follow, "follow", false, "after the copy, apply the changes of the source")
	flags.DurationVar(&o.UntilIdle, "until-idle", 0,
		"follow until everything is copied and the source has\nnot changed for this long")
	flags.BoolVar(&o.Overwrite, "overwrite", false,
		"replace the target's keys, and delete those that the\nsource does not have")
	flags.BoolVar(&m.dryRun, "dry-run", false, "list the keys that would change, and change none")
	flags.BoolVarP(&m.yes, "yes", "y", false, "do not ask before --overwrite replaces keys")
	flags.BoolVar(&m.abandons, "abandon", false,
		"give up the unfinished import of --prefix; its keys stay")
	flags.BoolVar(&o.Verify, "verify", false, "compare all keys of both sides at the end")
	flags.DurationVar(&o.RetryFor, "retry", 10*time.Minute,
		"how long to retry when either side does not answer")
	flags.IntVar(&o.Limits.OpsMax, "max-txn-ops", o.Limits.OpsMax,
		"max-txn-ops of the target")
	flags.IntVar(&o.Limits.RequestBytesMax, "max-request-bytes", o.Limits.RequestBytesMax,
		"max-request-bytes of the target")
	term.AddChoice(cmd, m.output, "output", "o", "output format")
	return cmd
}

// tenantInFile returns the tenant to take from a file: the one that is named, or else the user's.
func (m *importCommand) tenantInFile(cmd *cobra.Command) string {
	name := cmp.Or(m.fromTenant, m.signIn.tenant)
	if name == "" && m.signIn.user != "" {
		_ = m.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			u, err := client.User(ctx, m.signIn.user)
			name = u.Tenant // after an error it is empty, so a tenant's file is refused
			return err
		})
	}
	return name
}

// openFile verifies a snapshot or a backup, and sets it as the source. The caller calls done.
func (m *importCommand) openFile(
	cmd *cobra.Command, path string, o *etcdimport.Options,
) (done func(), _ error) {
	in, err := offline.OpenBackup(cmd, path)
	if err != nil {
		return nil, err
	}
	defer in.Close() // NewFile leaves all keys in a temporary file
	bar := term.NewMeter(cmd.ErrOrStderr(), "bytes", in.Size)
	defer bar.End()
	tenant := m.tenantInFile(cmd)
	input := etcdfile.Input{Name: in.Name, Stream: in, Sink: etcdfile.Sink{Progress: bar.Set}}
	input.Tenant = func(t *auth.Tables) (string, error) {
		switch {
		case len(t.Tenants) == 0:
			return auth.DefaultTenant, nil
		case tenant == "":
			return "", kv.Invalid("%s has tenants: choose one with --tenant NAME, or the keys "+
				"outside all with --tenant %s", in.Name, auth.DefaultTenant)
		}
		return tenant, nil
	}
	if in.File != nil {
		input.File = term.Interruptible(cmd.Context(), in.File)
	}
	file, err := etcdfile.Load(input)
	if err != nil {
		return nil, err
	}
	if err = file.Owner.Check(in.Name, cmp.Or(tenant, auth.DefaultTenant)); err == nil {
		o.File, err = etcdimport.NewFile(cmd.Context(), file)
	}
	if err != nil {
		file.Close()
	}
	return file.Close, err
}

// openSource sets the source, a file or a running etcd. The caller calls done.
func (m *importCommand) openSource(
	cmd *cobra.Command, args []string, o *etcdimport.Options,
) (done func(), err error) {
	if len(args) > 0 {
		return m.openFile(cmd, args[0], o)
	}
	if m.fromTenant != "" {
		return nil, term.Usagef("--from-tenant is for a file; in a running cluster, " +
			"--from-user or --from-cert chooses the tenant")
	}
	o.From, err = m.from.open(cmd.Context(), m.timeout)
	if err == nil && m.prefix == "" && m.from.hasTenants(cmd.Context()) {
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: warning: the source has tenants, whose keys "+
			"are not copied; --from-user or --from-cert of a tenant copies that one")
	}
	return func() { _ = o.From.Close() }, err
}

// check returns all errors of the flags. args may name a file.
func (m *importCommand) check(args []string) error {
	o := &m.options
	var problems []error
	refuse := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf(format, args...))
	}
	if o.UntilIdle != 0 {
		o.Follow = true
	}
	if o.UntilIdle != 0 && o.UntilIdle < time.Second {
		refuse("--until-idle is %v, it must be 1s at least", o.UntilIdle)
	}
	if o.RetryFor <= 0 {
		refuse("--retry is %v, it must be positive", o.RetryFor)
	}
	if o.Limits.OpsMax < 1 {
		refuse("--max-txn-ops is %d, it must be 1 at least", o.Limits.OpsMax)
	}
	if o.Limits.RequestBytesMax < requestBytesLeast {
		refuse("--max-request-bytes is %d, it must be %d at least", o.Limits.RequestBytesMax,
			requestBytesLeast)
	}
	if o.Verify && o.Follow && o.UntilIdle == 0 {
		refuse("--verify compares at the end, which --follow has only with --until-idle")
	}
	if m.dryRun && o.Follow {
		refuse("--dry-run compares once: leave out --follow and --until-idle")
	}
	switch {
	case m.abandons:
		if len(args)+len(m.from.endpoints) > 0 || m.dryRun || o.Follow || o.Overwrite || o.Verify {
			refuse("--abandon takes no source, and no --dry-run, --follow, --until-idle, " +
				"--overwrite or --verify; --prefix and --tenant choose the import")
		}
	case len(args) == 0:
		if err := m.from.check(); err != nil {
			problems = append(problems, err)
		}
	case len(m.from.endpoints) > 0:
		refuse("--from names a running etcd: leave it out, or %s", args[0])
	case o.Follow:
		refuse("--follow and --until-idle are for a running etcd: %s does not change", args[0])
	}
	if len(problems) > 0 {
		return term.Usage(errors.Join(problems...))
	}
	return nil
}

// requestBytesLeast is enough for the mark of an import.
const requestBytesLeast = 1 << 10

func (m *importCommand) run(cmd *cobra.Command, args []string) (err error) {
	if len(args) == 1 && isURL(args[0]) && len(m.from.endpoints) == 0 {
		m.from.endpoints, args = notation.List(args[0]), nil
	}
	err = m.check(args)
	prefix, err2 := m.Parse("--prefix", m.prefix)
	if err = errors.Join(err, err2); err != nil {
		return term.Usage(err)
	}
	target, err := m.open()
	if err != nil {
		return err
	}
	defer target.Close()
	o := m.options
	o.To, o.Prefix, o.RequestTimeout = target, prefix, m.timeout
	o.Catalog, o.OnlyDefault = target, m.signIn.tenant == auth.DefaultTenant
	if m.abandons {
		return term.Ended(cmd.Context(), m.abandon(cmd, o))
	}
	done, err := m.openSource(cmd, args, &o)
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	defer done()
	progress := newImportProgress(cmd.ErrOrStderr())
	o.Logger = slog.New(nodelog.Limit(slog.NewTextHandler(progress, nil)))
	if m.dryRun {
		return term.Ended(cmd.Context(), adviseOverwrite(m.preview(cmd, o)))
	}
	if err := m.confirm(cmd, o); err != nil {
		return term.Ended(cmd.Context(), adviseOverwrite(err))
	}
	o.Progress = progress.show
	sum, err := etcdimport.Import(cmd.Context(), o)
	progress.end()
	return m.finish(cmd, &sum, err)
}

func (m *importCommand) abandon(cmd *cobra.Command, o etcdimport.Options) error {
	switch found, err := etcdimport.Abandon(cmd.Context(), o); {
	case err != nil:
		return err
	case !found:
		return kv.Invalid("there is no unfinished import with the prefix %q; "+
			"give the --prefix and --tenant that it had", o.Prefix)
	case m.output.Value == term.OutputJSON:
		return term.PrintJSON(cmd.OutOrStdout(), map[string]bool{"abandoned": true})
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "the import is abandoned; its keys stay")
	return err
}

// adviseOverwrite adds advice to the error of a target that needs --overwrite.
func adviseOverwrite(err error) error {
	switch {
	case errors.Is(err, etcdimport.ErrNotEmpty):
		return kv.Because(err, "the target is not empty. --overwrite replaces its keys with those "+
			"of the source and deletes the rest; with --dry-run it only lists them")
	case errors.Is(err, etcdimport.ErrOtherSource):
		return fmt.Errorf("%w; --overwrite replaces what it has copied", err)
	}
	return err
}

// finish prints the result of the import.
func (m *importCommand) finish(
	cmd *cobra.Command, sum *etcdimport.Summary, err error,
) error {
	if sum.Rounds == 0 && sum.Position == 0 && err != nil {
		return term.Ended(cmd.Context(), adviseOverwrite(err))
	}
	if printed := m.print(cmd.OutOrStdout(), sum); err == nil {
		return printed
	}
	if errors.Is(err, etcdimport.ErrOvertaken) {
		return err
	}
	if err := term.Ended(cmd.Context(), err); !errors.Is(err, term.ErrInterrupted) {
		return fmt.Errorf("%w; run the same command again to continue", err)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: run the same command again to continue")
	return term.ErrInterrupted
}

// importJSON is the JSON form of an import's result.
type importJSON struct {
	Source   kv.ClusterID `json:"source_cluster_id,string"`
	Revision kv.Revision  `json:"source_revision"`
	Lag      int64        `json:"lag"`
	Keys     int64        `json:"keys_read"`
	Puts     int64        `json:"puts"`
	Deletes  int64        `json:"deletes"`
	Bytes    int64        `json:"bytes"`
	Leases   int64        `json:"leases"`
	Rounds   int          `json:"rounds"`
	Resumed  bool         `json:"resumed"`
	Finished bool         `json:"finished"`
	Verified int64        `json:"verified"`
}

func (m *importCommand) print(out io.Writer, sum *etcdimport.Summary) error {
	lag := int64(sum.Head - sum.Position)
	if m.output.Value == term.OutputJSON {
		return term.PrintJSON(out, importJSON{
			sum.Source, sum.Position, lag, sum.Keys, sum.Puts, sum.Deletes, sum.Bytes,
			sum.Leases, sum.Rounds, sum.Resumed, sum.Finished, sum.Verified,
		})
	}
	revision := "none yet, keys are being copied"
	if sum.Position != 0 {
		revision = fmt.Sprintf("%d of the source, lag %d", int64(sum.Position), lag)
	}
	fields := []term.Field{
		{"source", sum.Source},
		{"revision", revision},
		{"keys read", sum.Keys},
		{"puts", sum.Puts},
		{"deletes", sum.Deletes},
		{"bytes", sum.Bytes},
		{"leases", sum.Leases},
		{"resumed", sum.Resumed},
		{"finished", sum.Finished},
	}
	if m.options.Verify {
		fields = append(fields, term.Field{"verified", sum.Verified})
	}
	return term.PrintFields(out, fields)
}

// importProgress shows a bar while keys are copied or compared, and a line while the
// import follows the source. Log lines are written to it.
type importProgress struct {
	out    io.Writer
	phase  etcdimport.Phase
	meter  *term.Meter
	screen *term.Screen
}

func newImportProgress(out io.Writer) *importProgress {
	return &importProgress{out: out, meter: &term.Meter{}, screen: term.NewScreen(out)}
}

// show shows the progress of the import.
func (p *importProgress) show(at etcdimport.Progress) {
	bytes := mebibytes(at.Bytes)
	if at.Phase == etcdimport.Following {
		p.meter.End()
		p.phase, p.meter = at.Phase, &term.Meter{}
		p.screen.Show(fmt.Sprintf("following, lag %d revisions", at.Lag()),
			fmt.Sprintf("revision %d of %d, %d changes, %s",
				int64(at.Position), int64(at.Head), at.Keys, bytes))
		return
	}
	if p.phase != at.Phase {
		p.meter.End()
		p.screen.End()
		p.phase, p.meter = at.Phase, term.NewMeter(p.out, string(at.Phase), at.Total)
	}
	if p.meter.Bar == nil {
		p.screen.Show(string(at.Phase), fmt.Sprintf("%d of %d keys, %s", at.Keys, at.Total, bytes))
		return
	}
	p.meter.Bar.Describe(fmt.Sprintf("%s keys, %s", at.Phase, bytes))
	p.meter.Set(at.Keys)
}

// Write implements io.Writer.
func (p *importProgress) Write(line []byte) (int, error) {
	if p.meter.Bar != nil {
		_ = p.meter.Bar.Clear() // errors of the bar don't matter
	}
	return p.screen.Write(line)
}

func (p *importProgress) end() {
	p.meter.End()
	p.screen.End()
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }

// isURL reports whether an argument is the address of a server, and no file.
func isURL(arg string) bool {
	return strings.HasPrefix(arg, "http://") || strings.HasPrefix(arg, "https://")
}
