package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
)

// recoverShards is recover with --lost.
func (r *recoverCommand) recoverShards(out io.Writer, dir string) error {
	loss := node.Loss{Nodes: r.lost}
	for _, id := range r.shards {
		loss.Shards = append(loss.Shards, kv.ShardID(id))
	}
	find := node.FindOrphans
	if r.accept {
		find = node.RecoverShards
	}
	orphans, err := find(dir, loss)
	if err != nil {
		return err
	}
	lost := strings.Join(r.lost, ", ")
	if len(orphans) == 0 {
		advice := ": start the node as before"
		if r.diverged {
			advice = ""
		}
		_, err := fmt.Fprintf(out, "all shards here have a majority without %s%s\n", lost, advice)
		r.printDivergence(out, dir)
		return err
	}
	fmt.Fprintf(out, "Without %s, these shards have no majority:\n\n", lost)
	if err := r.printOrphans(out, orphans); err != nil {
		return err
	}
	if !slices.ContainsFunc(orphans, func(s node.Orphan) bool { return s.Obstacle == nil }) {
		return errors.New("nothing was changed: none of these copies can go on. Recover the " +
			"shards on other nodes, or go on with one node, without --lost")
	}
	if !r.accept {
		printLosses(out, "If these copies go on, this is lost:", r.lossesOf(orphans))
		return errors.New("nothing was changed: to recover the shards, add --accept-data-loss")
	}
	fmt.Fprintln(out)
	start := "Start the node as before"
	if !r.printDivergence(out, dir) {
		start = "Then start it"
	}
	_, err = fmt.Fprintf(out, "%s. Once all shards have a leader, remove the lost nodes,\n"+
		"or start them with new directories.\n", start)
	return err
}

func (r *recoverCommand) printOrphans(out io.Writer, orphans []node.Orphan) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tFROM\tTO\tTERM\tINDEX\tTHIS COPY")
	for i := range orphans {
		s := &orphans[i]
		from, to := bounds(s.ID, s.Range)
		fmt.Fprintf(table, "%d\t%s\t%s\t%d\t%d\t%s\n", uint32(s.ID), from, to, s.Term, s.Index,
			r.fateOf(s))
	}
	return table.Flush()
}

// fateOf says what happens to a copy, or what the operator has to decide.
func (r *recoverCommand) fateOf(s *node.Orphan) string {
	switch {
	case s.Obstacle != nil:
		return "can't go on: " + s.Obstacle.Error()
	case s.Chosen && r.accept:
		return "is recovered"
	case s.Chosen:
		return "would go on"
	case len(s.Others) > 0:
		return fmt.Sprintf("compare with %s; give the newest one --shard %d",
			strings.Join(s.Others, ", "), uint32(s.ID))
	case s.Moved:
		return fmt.Sprintf("was moved away, and may be old; goes on only with --shard %d",
			uint32(s.ID))
	case s.Incomplete:
		return fmt.Sprintf("is not complete; goes on only with --shard %d", uint32(s.ID))
	}
	return "is left out"
}

func (r *recoverCommand) lossesOf(orphans []node.Orphan) []string {
	lines := r.commonLosses()
	for i := range orphans {
		switch s := &orphans[i]; {
		case s.Incomplete:
			lines = append(lines, incomplete(s.ID))
		case s.ID == kv.SystemShard:
			lines = append(lines, "the last changes of leases, users and nodes")
		}
	}
	return lines
}
