package offline

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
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

Tenants come along too. With --at they are as of that time, and with --revision as of the
last time at which the keys outside them had it. Each tenant that is not is named. For one
tenant, see miruvor tenant restore.

At its first start the cluster raises its revisions above all that clients of the old one
can have seen, and compacts the rest, so that watchers list again. To take over from an
etcd that has stopped with its snapshot, give --bump-revision 0: its revisions and history
stay, and watches go on where they were.

--read-only is for a drill, or to look at old keys. It keeps the revisions and the history.
The node then runs alone and refuses writes. It ignores the settings that would reach
other nodes, a cluster to follow, or the place of the backups.

All settings of miruvor start are accepted, from flags, environment and file, so that
you can give the same ones; only those below have an effect.`

type restoreCommand struct {
	settings *settings.Node
	bump     *term.Bump
	revision int64
	at       *term.At
	// withoutUsers leaves out the users and roles.
	withoutUsers bool
	ifEmpty      bool
	readOnly     bool
	output       *term.Choice
	// coverage is set by open.
	coverage backup.Coverage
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
  miruvor restore miruvor.backup --config /etc/miruvor.yaml
  miruvor restore miruvor.backup --data drill --read-only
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
	r.bump = term.AddBump(cmd)
	cmd.Flags().BoolVar(&r.readOnly, "read-only", false,
		"keep the revisions and the history, run alone, and\nrefuse writes")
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
	"read-only", "if-empty", decryptFlag, "output", "help",
}

func (r *restoreCommand) run(cmd *cobra.Command, args []string) error {
	err := r.settings.Load(os.Environ())
	r.settings.Config.BackupTo = "" // a restore may run without the variables of the node
	r.settings.Config.ReadOnly = r.readOnly
	if !r.ifEmpty { // found-until guards against a founding that nobody has asked for
		r.settings.Config.FoundUntil = ""
	}
	config, err2 := r.settings.Config.Resolve()
	if r.readOnly && cmd.Flags().Changed("bump-revision") {
		err = errors.Join(err, errors.New("--read-only keeps the revisions, and takes no bump"))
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
		Bump: r.bump.Revisions, Raise: r.raises(), ReadOnly: r.readOnly,
		WithoutUsers: r.withoutUsers, Alone: alone,
	})
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	return r.print(cmd, &config.Node, in.Label(args[0]), &made)
}

// raises reports whether the cluster is to choose its first revision by itself.
func (r *restoreCommand) raises() bool { return !r.bump.IsExact && !r.readOnly }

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
	Name string `json:"name"`
	Data string `json:"data"`
	// First and Compacted are the least, if the cluster raises its revisions at its first start.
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
	begins := fmt.Sprintf("at %d", int64(made.First))
	history := fmt.Sprintf("from revision %d on", int64(max(made.Compacted, 1)))
	if r.raises() {
		made.First = kv.RevisionAfter(made.Revision, made.Time, time.Now())
		made.Compacted = made.First
		begins, history = "above all that clients have seen", "compacted, so watchers list again"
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
		{"revision", fmt.Sprintf("%d in the backup, the cluster begins %s", int64(b.Revision),
			begins)},
		{"history", history},
		{"sha256", b.SHA256},
		{"cluster", made.Cluster},
		{"token", made.Token},
	}, b.tenantFields()...))
}
