package cli

import (
	"errors"
	"fmt"
	"io"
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
		_, err := fmt.Fprintf(out, "all shards here have a majority without %s: start the node "+
			"as before\n", lost)
		return err
	}
	fmt.Fprintf(out, "Without %s, these shards have no majority:\n\n", lost)
	if err := r.printOrphans(out, orphans); err != nil {
		return err
	}
	if !r.accept {
		printLosses(out, "If these copies go on, this is lost:", lossesOf(orphans))
		return errors.New("nothing was changed: to recover the shards, add --accept-data-loss")
	}
	_, err = fmt.Fprintf(out, "\nStart the node as before. Once all shards have a leader, remove "+
		"the lost nodes,\nor start them with new directories.\n")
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

func lossesOf(orphans []node.Orphan) []string {
	lines := []string{lastWrites}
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
