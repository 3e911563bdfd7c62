package offline

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// recoverShards is recover with --lost.
func (r *recoverCommand) recoverShards(out io.Writer, dir string) error {
	loss := repair.Loss{Nodes: r.lost}
	for _, id := range r.shards {
		loss.Shards = append(loss.Shards, kv.ShardID(id))
	}
	var found repair.Survey
	var err error
	if r.accept {
		found, err = repair.RecoverShards(dir, loss, r.options()...)
	} else {
		found, err = repair.FindOrphans(dir, loss)
	}
	if err != nil {
		return err
	}
	lost, orphans := strings.Join(r.lost, ", "), found.Orphans
	if len(orphans) == 0 {
		fmt.Fprintf(out, "all shards here have a majority without %s: there is nothing to "+
			"recover on this node\nIf more nodes are lost, name all of them with --lost.\n", lost)
		printWithMajority(out, &found)
		if r.printDivergence(out, dir) {
			fmt.Fprintln(out, "Once the shards of other nodes are recovered, start it as before.")
		}
		return nil
	}
	fmt.Fprintf(out, "Without %s, these shards have no majority:\n\n", lost)
	if err := r.printOrphans(out, orphans); err != nil {
		return err
	}
	printWithMajority(out, &found)
	if slices.ContainsFunc(orphans, needsComparison) {
		fmt.Fprintf(out, "\n%s\n", term.Wrapped(adviceCompare, term.LineMax, ""))
	}
	if !slices.ContainsFunc(orphans, func(s repair.Orphan) bool { return s.Obstacle == nil }) {
		return errors.New("nothing was changed: none of these copies can go on. Use a plan, as " +
			"miruvor recover --help describes")
	}
	if !r.accept {
		printLosses(out, "If these copies go on, this is lost:", r.lossesOf(orphans))
	}
	switch {
	case !slices.ContainsFunc(orphans, func(s repair.Orphan) bool { return s.Chosen }):
		return errors.New("nothing was changed: no copy here goes on unless you choose it, " +
			"with --shard and --accept-data-loss")
	case !r.accept:
		return errors.New("nothing was changed: to recover the shards, add --accept-data-loss")
	}
	return r.conclude(out, dir, orphans)
}

const adviceCompare = "To compare, run this command there without --accept-data-loss. A node " +
	"that was about to get a copy may have none. Choose the copy with the highest TERM, and then " +
	"INDEX: this one if there is no other. Choose none if a node has recovered the shard " +
	"already, or if it had a leader and a node says that it has a majority."

const adviceResume = "At its start the node waits for all other survivors, and takes their " +
	"newest shard map. Changes of tenants that none of them knows are lost: compare miruvor " +
	"tenant list with what you expect, and read the node's warnings."

func needsComparison(s repair.Orphan) bool {
	return !s.Chosen && s.Obstacle == nil && len(s.Others) > 0
}

// printWithMajority names the node's other replicas. An operator who compares nodes has to tell a
// shard that has its majority here from one of which there is no replica.
func printWithMajority(out io.Writer, found *repair.Survey) {
	text := "This node has no copy of any other shard."
	if len(found.WithMajority) > 0 {
		text = "With a majority: " + nameAllShards(found.WithMajority) + ". " + text
	}
	if len(found.Recovered) > 0 {
		text = "Recovered here already, so recover nowhere else: " +
			nameAllShards(found.Recovered) + ". " + text
	}
	if len(found.Orphans)+len(found.WithMajority)+len(found.Recovered) == 0 {
		text = "This node has no copy of any shard."
	}
	fmt.Fprintf(out, "\n%s\n", term.Wrapped(text, term.LineMax, ""))
}

// conclude says what to do after some orphans were recovered. It fails if others are left, unless
// the operator has left them out and other nodes may have them.
func (r *recoverCommand) conclude(out io.Writer, dir string, orphans []repair.Orphan) error {
	var left, elsewhere []kv.ShardID
	for i := range orphans {
		switch s := &orphans[i]; {
		case s.Chosen && s.ID == kv.SystemShard:
			printWarnings(out, []string{adviceResume})
		case s.Chosen:
		case len(r.shards) > 0 && len(s.Others) > 0:
			elsewhere = append(elsewhere, s.ID)
		default:
			left = append(left, s.ID)
		}
	}
	fmt.Fprintln(out)
	printKept(out, dir)
	if len(elsewhere) > 0 {
		fmt.Fprintln(out, term.Wrapped("Not recovered here: "+nameAllShards(elsewhere)+". Each "+
			"needs --shard on one node.", term.LineMax, ""))
	}
	start := "Start the node as before"
	if !r.printDivergence(out, dir) {
		start = "Then start it"
	}
	if len(left) > 0 {
		return fmt.Errorf("not recovered here: %s. Each has no leader until you choose a copy "+
			"with --shard, on one node; if none can go on, use a plan (see --help)",
			nameAllShards(left))
	}
	_, err := fmt.Fprintf(out, "%s. Once all shards have a leader, remove the lost nodes,\n"+
		"or start them with new directories.\n", start)
	return err
}

// nameAllShards names some shards, and leaves none out.
func nameAllShards(ids []kv.ShardID) string { return kv.NameShards(ids, len(ids)) }

func (r *recoverCommand) printOrphans(out io.Writer, orphans []repair.Orphan) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tFROM\tTO\tTERM\tINDEX\tTHIS COPY")
	for i := range orphans {
		s := &orphans[i]
		from, to := term.ShortBounds.OfShard(s.ID, s.Tenant, s.Range)
		fmt.Fprintf(table, "%d\t%s\t%s\t%d\t%d\t%s\n", uint32(s.ID), from, to, s.Term, s.Index,
			r.fateOf(s))
	}
	return table.Flush()
}

// fateOf says what happens to a replica, or what the operator has to decide.
func (r *recoverCommand) fateOf(s *repair.Orphan) string {
	switch {
	case s.Obstacle != nil:
		return "can't go on: " + s.Obstacle.Error()
	case s.Chosen && r.accept:
		return "is recovered"
	case s.Chosen:
		return "would go on"
	case len(s.Others) > 0:
		return fmt.Sprintf("compare with any copy on %s; give the newest --shard %d",
			strings.Join(s.Others, ", "), uint32(s.ID))
	case s.Moved:
		return fmt.Sprintf("was moved away, and may be old; goes on only with --shard %d",
			uint32(s.ID))
	case s.Incomplete:
		return fmt.Sprintf("is not complete; goes on only with --shard %d", uint32(s.ID))
	}
	return "is left out"
}

func (r *recoverCommand) lossesOf(orphans []repair.Orphan) []string {
	lines := r.commonLosses()
	for i := range orphans {
		switch s := &orphans[i]; {
		case s.Incomplete:
			lines = append(lines, incomplete(s.ID))
		case s.ID == kv.SystemShard:
			lines = append(lines, "the last changes of leases, users and nodes, even auth enable",
				"changes of tenants that no survivor knows: a prefix that had just become a "+
					"tenant may be empty in default, and a restore may be undone")
		}
	}
	return lines
}
