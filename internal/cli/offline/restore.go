package offline

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/notation"
)

const restoreText = `Create a node's data directory from a backup of Miruvor, or from a
snapshot of etcd, which etcdctl snapshot save writes. Restore the same file for each node
of the new cluster, with the settings that the node is then started with. Nodes that were
restored from another backup, or not at all, can't join. The new cluster may have any
number of nodes and shards. Settings with --join need an --initial-cluster that lists the
node: otherwise each node would become a cluster of its own.

FILE may also be s3://BUCKET/PREFIX or a folder, of which the newest backup is taken, or
the address of one; see miruvor backup list --help. With --at, the keys are those of that
time if the nodes had --backup-history, else those of the last backup before it.

- reads the backup from standard input. It is stored beside the new data until all of
it has arrived and is verified. If it is damaged or incomplete, nothing is created.

Keys keep their revisions, versions and leases; the time to live of each lease starts
again. Users and roles come along, with their passwords, and authentication is enabled if
it was. With --without-users everybody may do everything until it is enabled again, and a
cluster with tenants serves no keys until then. For a lost password, see miruvor reset-root.

Tenants come along too, and --bump-revision applies to each. With --at they are as of that
time, and with --revision as of the last time at which the keys outside them had it. Each
tenant that is not is named. For one tenant, see miruvor tenant restore.

A snapshot of etcd brings its history, so watches go on where they were. After a backup
of Miruvor, earlier revisions count as compacted.

Clients of the old cluster may have seen revisions after the backup: --bump-revision
starts the new cluster above them, and all below count as compacted. auto is 100000000000,
which also covers 20 recoveries since the backup. If the old cluster was itself restored
after this backup was made, give twice the bump of that restore.

All settings of miruvor start are accepted, from flags, environment and file, so that
you can give the same ones; only those below have an effect.`

type restoreCommand struct {
	settings *settings.Node
	bump     bumpFlag
	revision int64
	at       *term.At
	// withoutUsers leaves out the users and roles.
	withoutUsers bool
	ifEmpty      bool
	output       *term.Choice
	// coverage is set by open.
	coverage backup.Coverage
}

// bumpFlag is a number of revisions, or auto.
type bumpFlag int64

func (b *bumpFlag) Type() string   { return "int|auto" }
func (b *bumpFlag) String() string { return strconv.FormatInt(int64(*b), 10) }

func (b *bumpFlag) Set(text string) error {
	if text == "auto" {
		*b = bumpFlag(repair.BumpAuto)
		return nil
	}
	n, err := notation.Whole(text)
	*b = bumpFlag(n)
	return err
}

func newRestore() *cobra.Command {
	r := &restoreCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:     "restore FILE | -",
		Short:   "Create a node's data directory from a backup",
		Long:    restoreText,
		GroupID: term.GroupServer,
		Example: `  miruvor restore miruvor.backup
  miruvor restore miruvor.backup --name n1 --data /var/lib/miruvor --initial-shards 8 \
    --initial-cluster n1=10.0.0.1:2380,n2=10.0.0.2:2380,n3=10.0.0.3:2380
  miruvor restore miruvor.backup --config /etc/miruvor.yaml --bump-revision auto
  miruvor restore etcd-snapshot.db --data /var/lib/miruvor
  miruvor restore s3://bucket/prefix --config /etc/miruvor.yaml
  miruvor restore s3://bucket/prefix --at '2026-05-17 14:30'
  ssh elsewhere cat miruvor.backup | miruvor restore -`,
		Args: cobra.ExactArgs(1),
		RunE: r.run,
	}
	r.settings = settings.AddNode(cmd)
	cmd.Flags().Int64Var(&r.revision, "revision", 0, "keys as of this revision")
	r.at = term.AddAt(cmd, "keys as of this time")
	cmd.Flags().Var(&r.bump, "bump-revision",
		"how far the new cluster's first revision is above the\nbackup's "+
			"(1 at least, unless that is of etcd)")
	cmd.Flags().BoolVar(&r.withoutUsers, "without-users", false,
		"leave out users and roles: everybody may do everything;\nthe same for all nodes")
	cmd.Flags().BoolVar(&r.ifEmpty, "if-empty", false,
		"do nothing if the data directory holds a node already,\n"+
			"or if the node only joins a cluster")
	AddDecryption(cmd)
	term.AddChoice(cmd, r.output, "output", "o", "output format")
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		f.Hidden = !slices.Contains(restoreFlags, f.Name)
	})
	return cmd
}

// restoreFlags are the flags of start that a restore also has.
var restoreFlags = []string{
	"at", "revision",
	"name", "data", "initial-cluster", "initial-cluster-token", "initial-shards", "split-at",
	"replicas", "storage-engine", "config", "bump-revision", "without-users",
	"if-empty", decryptFlag, "output", "help",
}

func (r *restoreCommand) run(cmd *cobra.Command, args []string) error {
	err := r.settings.Load(os.Environ())
	r.settings.Config.BackupTo = "" // a restore may run without the variables of the node
	config, err2 := r.settings.Config.Resolve()
	if r.bump < 0 {
		err = errors.Join(err, fmt.Errorf("--bump-revision is %d, it must not be negative", r.bump))
	}
	if err := errors.Join(err, err2); err != nil {
		return term.Usage(err)
	}
	for _, warning := range r.settings.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor:", warning)
	}
	if r.ifEmpty {
		there, err := datadir.HasNode(config.Node.Dir)
		if there || err != nil {
			return err
		}
		if config.Node.Cluster.OnlyJoins() {
			_, err := fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: nothing is restored: %s is no "+
				"founder, and gets the data when it joins\n", config.Node.Name)
			return err
		}
	}
	alone := r.settings.Given["join"] && len(config.Node.Cluster.Join) == 0
	in, err := r.open(cmd, &config.Node, args[0])
	if err != nil {
		return err
	}
	defer in.Close()
	made, err := Restore(cmd, config.Node, in, repair.Backup{
		Bump: kv.Revision(r.bump), WithoutUsers: r.withoutUsers, Alone: alone,
	})
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	return r.print(cmd, &config.Node, in.Label(args[0]), &made)
}

// Restore creates the directory of c from in, with the options in from, and shows its progress.
func Restore(
	cmd *cobra.Command, c node.Config, in *term.Input, from repair.Backup,
) (repair.Restoration, error) {
	report, end := term.MeterOfBytes(cmd.ErrOrStderr())
	defer end()
	temp, err := existing(c.Dir)
	if err != nil {
		return repair.Restoration{}, err
	}
	from.Name, from.Temp, from.Progress, from.Stopped = in.Name, temp, report, cmd.Context().Err
	if in.File != nil {
		from.File = term.Interruptible(cmd.Context(), in.File)
		return node.Restore(c, from)
	}
	arriving := term.NewMeter(cmd.ErrOrStderr(), "bytes arrived", -1)
	defer arriving.End()
	kept := &spool{from: in, data: c.Dir, progress: arriving.Set}
	defer kept.Close()
	from.File = kept
	return node.Restore(c, from)
}

// restoredJSON is the JSON form of a restore's result.
type restoredJSON struct {
	Name    string       `json:"name"`
	Data    string       `json:"data"`
	First   kv.Revision  `json:"first_revision"`
	Cluster kv.ClusterID `json:"cluster_id,string"`
	Token   string       `json:"token"`
	// Compacted is the oldest revision that can be read.
	Compacted kv.Revision `json:"compacted_revision"`
	// Users is the number of users in the new cluster.
	Users  int        `json:"users,omitempty"`
	Backup backupJSON `json:"backup"`
}

func (r *restoreCommand) print(
	cmd *cobra.Command, c *node.Config, file string, made *repair.Restoration,
) error {
	out := cmd.OutOrStdout()
	b := describeBackup(file, made.Summary)
	b.Coverage = r.coverage
	users, enabled := b.Users, made.AuthEnabled
	if r.withoutUsers {
		users, enabled = 0, false
	}
	if r.output.Value == term.OutputJSON {
		return term.PrintJSON(out, restoredJSON{
			c.Name, c.Dir, made.First, made.Cluster, made.Token, made.Compacted, users, b,
		})
	}
	return term.PrintFields(out, append([]term.Field{
		{"file", file},
		{"node", c.Name},
		{"data", c.Dir},
		{"keys", b.Keys},
		{"leases", b.Leases},
		{"users", describeUsers(users, enabled)},
		{"revision", fmt.Sprintf("%d in the backup, the cluster begins at %d",
			int64(b.Revision), int64(made.First))},
		{"history", fmt.Sprintf("from revision %d on", int64(max(made.Compacted, 1)))},
		{"sha256", b.SHA256},
		{"cluster", made.Cluster},
		{"token", made.Token},
	}, b.tenantFields()...))
}
