package offline

import (
	"errors"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
)

const recoverText = `Recover from the permanent loss of a quorum, with the data of the survivors.

This is the last resort: writes that only the lost nodes had are gone, and nobody can tell which.
Stop all survivors, write a report on each, make one plan from all reports, apply it on each, and
start them. Then add new nodes, and restart clients that hold locks. Never start a lost node
with its old directory. If a command is interrupted, run it again. Each recovery keeps the data
that it has found in DIR/.before-recovery.

Given only a directory, recover uses that node alone. Without --accept-data-loss it shows what the
node has. With it, the node becomes a new cluster of its own, and the file DIVERGED is deleted.

With a directory and --lost, the node stays in its cluster, and recovers only its shards that have
lost their quorum. You must then compare the survivors yourself, and never recover a shard on
two of them. Prefer a plan, which also works amid a split or a merge.`

// consent has the flags of all commands that change a directory in a recovery.
type consent struct{ accept, noCopy bool }

func (c *consent) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.accept, "accept-data-loss", false,
		"do it, although acknowledged writes may be lost")
	cmd.Flags().BoolVar(&c.noCopy, "no-copy", false,
		"keep no copy of the data, for a disk without room")
}

func (c *consent) options() []repair.Option {
	if c.noCopy {
		return []repair.Option{repair.NoCopy}
	}
	return nil
}

// printKept names the copies that this recovery and earlier ones have kept in a directory.
func printKept(out io.Writer, dir string) {
	for _, path := range datadir.KeptCopies(dir) {
		fmt.Fprintf(out, "the data from before a recovery is kept in %s\n", path)
	}
}

type recoverCommand struct {
	consent
	lost   []string
	shards []uint
	// diverged is true if the directory had the mark of a datadir.Divergence at first.
	diverged bool
}

func newRecover() *cobra.Command {
	r := &recoverCommand{}
	cmd := &cobra.Command{
		Use:     "recover DIR",
		Short:   "Recover from the permanent loss of a quorum",
		Long:    recoverText,
		GroupID: term.GroupServer,
		Example: `  miruvor recover report /var/lib/miruvor > n1.report
  miruvor recover plan n1.report n2.report --lost n3,n4,n5 > recovery.plan
  miruvor recover apply /var/lib/miruvor recovery.plan --accept-data-loss`,
		Args: cobra.ExactArgs(1),
		ValidArgsFunction: func(
			*cobra.Command, []string, string,
		) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: r.run,
	}
	r.addFlags(cmd)
	cmd.Flags().StringSliceVar(&r.lost, "lost", nil,
		"names or ids of the lost nodes: recover only the shards\n"+
			"that have no majority without them")
	cmd.Flags().UintSliceVar(&r.shards, "shard", nil,
		"with --lost: the shards to recover here, instead of those\nwithout another replica")
	cmd.Flags().Lookup("shard").DefValue = "" // not []
	cmd.AddCommand(newRecoverReport(), newRecoverPlan(), newRecoverApply())
	return cmd
}

func (r *recoverCommand) run(cmd *cobra.Command, args []string) error {
	out := cmd.OutOrStdout()
	if len(r.lost) == 0 && len(r.shards) > 0 {
		return term.Usagef("--shard needs --lost, with the names of the lost nodes")
	}
	if mark, ok := datadir.Divergence(args[0]); ok {
		r.diverged = true
		fmt.Fprintf(out, "%s\n\n", term.Wrapped(mark.String()+".", term.LineMax, ""))
	}
	if len(r.lost) > 0 {
		return r.recoverShards(out, args[0])
	}
	return r.recoverAlone(out, args[0])
}

// recoverAlone is recover without --lost.
func (r *recoverCommand) recoverAlone(out io.Writer, dir string) error {
	if !r.accept {
		found, err := repair.ReadContents(dir)
		if err != nil {
			return err
		}
		if err := r.printContents(out, &found); err != nil {
			return err
		}
		return errors.New("nothing was changed: to go on with this node alone, add " +
			"--accept-data-loss")
	}
	found, err := repair.Recover(dir, r.options()...)
	if err != nil {
		return err
	}
	printKept(out, dir)
	r.printDivergence(out, dir)
	_, err = fmt.Fprintf(out, "%s is a cluster of its own now, %v\nstart it as before, and "+
		"others with new data directories and --join\n", found.Name, found.Cluster)
	printWarnings(out, found.Warnings)
	return err
}

// printDivergence says what has become of the mark of a datadir.Divergence, if there was one. It
// reports whether the node can start.
func (r *recoverCommand) printDivergence(out io.Writer, dir string) (starts bool) {
	mark, stays := datadir.Divergence(dir)
	switch {
	case stays:
		fmt.Fprintln(out, term.Wrapped("The node does not start yet: a copy that was not "+
			"recovered now may be the one with the other history. To keep the history "+
			"of this node, delete "+mark.Where+". To keep that of the others, "+
			"rebuild the node.", term.LineMax, ""))
	case r.diverged:
		fmt.Fprintln(out, "The history of this node goes on, so DIVERGED is deleted.")
	}
	return !stays
}

// commonLosses returns what a recovery may lose, whatever the shards.
func (r *recoverCommand) commonLosses() []string {
	if r.diverged {
		return []string{lastWrites, "all writes of the other history, whatever its term and index"}
	}
	return []string{lastWrites}
}

// printContents prints a node's contents, and the data that would be lost.
func (r *recoverCommand) printContents(out io.Writer, found *repair.Contents) error {
	fmt.Fprintf(out, "%s of cluster %v has:\n\n", found.Name, found.Cluster)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tFROM\tTO\tTERM\tINDEX\tREVISION")
	for _, s := range found.Shards {
		from, to := term.ShortBounds.OfShard(s.ID, s.Tenant, s.Range)
		fmt.Fprintf(table, "%d\t%s\t%s\t%d\t%d\t%d\n", uint32(s.ID), from, to, s.Term, s.Index,
			int64(s.Revision))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	lines := r.commonLosses()
	for _, s := range found.Shards {
		if s.Incomplete {
			lines = append(lines, incomplete(s.ID))
		}
		if s.Removed {
			lines = append(lines, fmt.Sprintf("all writes to shard %d since it removed its copy "+
				"here", uint32(s.ID)))
		}
	}
	for _, s := range found.Missing {
		if s.Tenant != nil {
			lines = append(lines, fmt.Sprintf("tenant %s, as there is no copy of it here: it "+
				"serves nothing until it is restored", s.Tenant.Name))
			continue
		}
		from, to := term.ShortBounds.Of(s.Range)
		lines = append(lines, fmt.Sprintf("shard %d, from %s to %s, as there is no copy of it "+
			"here: it begins anew, empty", uint32(s.ID), from, to))
	}
	printLosses(out, "If it goes on alone, this is lost:", lines)
	printWarnings(out, found.Warnings)
	if len(found.Missing) > 0 {
		fmt.Fprintln(out, "\nIf other nodes are left, a plan keeps their shards: see --help.")
	}
	return nil
}

func printWarnings(out io.Writer, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintf(out, "\n%s\n", term.Wrapped(text, term.LineMax, ""))
	}
}

func printLosses(out io.Writer, title string, lines []string) {
	fmt.Fprintln(out, "\n"+title)
	for _, line := range lines {
		fmt.Fprintln(out, "- "+term.Wrapped(line, term.LineMax-2, "  "))
	}
}

// lastWrites is what every recovery may lose.
const lastWrites = "writes after these that only the lost nodes have, and what transactions " +
	"over several shards wrote last, perhaps in part"

func incomplete(shard kv.ShardID) string {
	return fmt.Sprintf("any part of shard %d: its copy here was not complete", uint32(shard))
}
