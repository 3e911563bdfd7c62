package ctl

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/notation"
)

// shardsListedMax is the maximum number of shards that are listed by default.
const shardsListedMax = 20

// topology prints the merged state of a cluster.
type topology struct{ overview.View }

// merge combines the answers of the endpoints, at least one of which succeeded.
func merge(answers []kv.StatusAnswer) topology { return topology{overview.Merge(answers)} }

// print prints t as text, problems and their remedies first. all lists every shard.
func (t *topology) print(out io.Writer, all bool) error {
	if len(t.Troubles)+len(t.Warnings) == 0 {
		fmt.Fprintln(out, "all is well")
	}
	for i, trouble := range t.Troubles {
		fmt.Fprintln(out, "! "+term.Wrapped(trouble, term.LineMax-2, "  "))
		if advice := t.Advice[i]; advice != "" && !slices.Contains(t.Advice[:i], advice) {
			fmt.Fprintln(out, "    "+term.Wrapped(advice, term.LineMax-4, "    "))
		}
	}
	for _, warning := range t.Warnings {
		fmt.Fprintln(out, term.Wrapped("warning: "+warning, term.LineMax-2, "  "))
	}
	fmt.Fprintf(out, "\ncluster %v, revision %d, version %s\nsurvives %s\n%s",
		t.Cluster, int64(t.Revision), t.versions(), nodeFailures(t.Survives),
		t.FollowText()+t.StandbysText())
	if t.Tenants > 0 {
		fmt.Fprintln(out, "tenants", notation.Grouped(uint64(t.Tenants)))
	}
	t.printDates(out)
	t.printSetAside(out)
	fmt.Fprintln(out)
	if err := t.printNodes(out); err != nil {
		return err
	}
	return t.printShards(out, all)
}

// printDates prints the last backup, the end of the certificates, and since when nodes are down.
func (t *topology) printDates(out io.Writer) {
	if b := t.Backups; b != nil && b.Time != nil {
		fmt.Fprintln(out, "last backup", verdict.FormatTime(*b.Time))
	}
	if first := t.FirstExpiry(); !first.IsZero() {
		fmt.Fprintln(out, "certificates valid until", verdict.FormatTime(first))
	}
	for _, n := range t.Nodes {
		since := verdict.FormatTime(n.DownSince)
		if n.DownEarlier {
			since += " or earlier"
		}
		if !n.DownSince.IsZero() {
			fmt.Fprintf(out, "no contact with %s since %s\n", n.Name, since)
		}
	}
}

// printSetAside says where nodes keep the replicas that were rebuilt.
func (t *topology) printSetAside(out io.Writer) {
	for _, n := range t.Nodes {
		if s := n.Storage; s != nil && s.SetAside.Replicas > 0 {
			fmt.Fprintf(out, "replicas of %s that differed from the majority: %d, kept in %s\n",
				n.Name, s.SetAside.Replicas, s.SetAside.Folder)
		}
		if s := n.Storage; s != nil && s.SetAside.Directory != "" {
			fmt.Fprintf(out, "the history of %s differed from the majority, which may have lost "+
				"writes: it is kept in %s\n", n.Name, s.SetAside.Directory)
		}
	}
}

// nodeFailures puts a number of failed nodes in words.
func nodeFailures(count int) string {
	if count == 1 {
		return "1 node failure"
	}
	return fmt.Sprintf("%d node failures", count)
}

// versions returns the versions of the nodes.
func (t *topology) versions() string {
	var list []string
	for _, n := range t.Nodes {
		if n.Version != "" && !slices.Contains(list, n.Version) {
			list = append(list, n.Version)
		}
	}
	return orDash(strings.Join(list, " and "))
}

func (t *topology) printNodes(out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	hasZones := slices.ContainsFunc(t.Nodes, func(n verdict.Node) bool { return n.Zone != "" })
	endLine := func(zone string) {
		if hasZones {
			fmt.Fprint(table, "\t", zone)
		}
		fmt.Fprintln(table)
	}
	fmt.Fprint(table, "NODE\tSTATE\tLEADS\tBEHIND\tSTORED\tFREE\tCLIENTS")
	endLine("ZONE")
	for _, n := range t.Nodes {
		stored, free := "-", "-"
		if n.Storage != nil {
			stored = notation.Size(n.Storage.Bytes)
		}
		if n.Storage != nil && n.Storage.ReserveBytes > 0 {
			free = notation.Size(n.Storage.FreeBytes)
		}
		behind := notation.Grouped(n.Behind)
		if n.Behind == 0 && n.State == verdict.StateUnreachable {
			behind = "-" // a leader may not know
		}
		state := n.Condition
		if n.Drained {
			state += ", drained"
		}
		if n.Learner {
			state += ", learner"
		}
		if n.ReadOnly {
			state += ", read-only"
		}
		if n.AvoidsLeading {
			state += ", avoids leading"
		}
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%s\t%s",
			n.Name, state, n.Leads, behind, stored, free, orDash(n.Client))
		endLine(orDash(n.Zone))
	}
	return table.Flush()
}

// printShards lists all shards, or only those with problems if there are many.
func (t *topology) printShards(out io.Writer, all bool) error {
	var listed []*verdict.Shard
	wanted := t.CopiesWanted()
	all = all || len(t.Shards) <= shardsListedMax
	for i := range t.Shards {
		if s := &t.Shards[i]; all || !t.IsWell(s, wanted) && len(listed) < shardsListedMax {
			listed = append(listed, s)
		}
	}
	fmt.Fprintln(out)
	if !all {
		well := 0
		for i := range t.Shards {
			if t.IsWell(&t.Shards[i], wanted) {
				well++
			}
		}
		fmt.Fprintf(out, "%s of %s shards are well; --all lists them\n",
			notation.Grouped(uint64(well)), notation.Grouped(uint64(len(t.Shards))))
	}
	if len(listed) == 0 {
		return nil
	}
	return printShardTable(out, listed, term.ShortBounds, false)
}

// printShardTable sorts shards by their tenants and keys, and prints them.
func printShardTable(
	out io.Writer, listed []*verdict.Shard, bounds term.BoundsFormat, withSizes bool,
) error {
	// By ID, the system shard is before the first of keys already.
	slices.SortStableFunc(listed, func(a, b *verdict.Shard) int {
		return cmp.Or(cmp.Compare(a.ID.Tenant(), b.ID.Tenant()),
			bytes.Compare(a.Keys().Start, b.Keys().Start))
	})
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	row := func(cells, size string) {
		if withSizes {
			cells += "\t" + size
		}
		fmt.Fprintln(table, cells)
	}
	row("SHARD\tFROM\tTO\tLEADER\tCOPIES", "SIZE")
	hasLag := false
	for _, s := range listed {
		row(shardCells(s, bounds), shardSize(s))
		hasLag = hasLag || slices.ContainsFunc(s.Replicas, showsLag)
	}
	if hasLag {
		fmt.Fprintln(table, "(-N): the copy is N entries of the log behind")
	}
	return table.Flush()
}

// showsLag reports whether the table has the lag of a replica beside its node.
func showsLag(r verdict.Replica) bool { return r.Lag > 0 && !r.Silent && !r.Learner }

func shardCells(s *verdict.Shard, bounds term.BoundsFormat) string {
	from, to := bounds.OfShard(s.ID, s.Tenant, s.Keys())
	return fmt.Sprintf("%d\t%s\t%s\t%s\t%s", s.ID, from, to, orDash(s.LeaderName), copies(s))
}

// shardSize returns a shard's size on disk, or a dash if it has nothing there or is not measured.
func shardSize(s *verdict.Shard) string {
	if s.Bytes <= 1 {
		return "-"
	}
	return notation.Size(s.Bytes)
}

// replicas lists the shard's replicas, with their problems.
func copies(s *verdict.Shard) string {
	var words []string
	for _, r := range s.Replicas {
		word := r.NodeName
		switch {
		case r.Silent:
			word += " (silent)"
		case r.Learner:
			word += " (joining)"
		case showsLag(r):
			word += fmt.Sprintf(" (-%s)", notation.Grouped(r.Lag))
		}
		words = append(words, word)
	}
	text := strings.Join(words, ", ")
	switch {
	case s.NoSpace:
		return text + "; its quota is reached"
	case s.MergeCalledOff:
		return text + "; its merge is being called off"
	case s.Takes != 0:
		return fmt.Sprintf("%s; finishes the merge of %d", text, uint32(s.Takes))
	case s.MergesInto != 0:
		return fmt.Sprintf("%s; merges into %d once all are well", text, uint32(s.MergesInto))
	}
	return text
}
