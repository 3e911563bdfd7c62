package report

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
)

var (
	busiestCPU = metric{
		"busiest node's CPU/op", "less", func(s Sample) float64 { return s.BusiestCPUus }, formatTime,
	}
	peerBytes = metric{
		"bytes between nodes/op", "less", func(s Sample) float64 { return s.PeerBytes }, formatCount,
	}
	busiestLink = metric{
		"busiest link", "less", func(s Sample) float64 { return s.BusiestLink },
		func(part float64) string { return fmt.Sprintf("%.0f %%", 100*part) },
	}
	idleCPUs = metric{
		"idle CPUs", "more", func(s Sample) float64 { return s.IdleCPUs },
		func(cpus float64) string { return fmt.Sprintf("%.2f", cpus) },
	}
)

// metrics returns the columns. Throughput on one machine says little about a cluster's size, unless
// links bound it.
func (r *Report) metrics() []metric {
	if r.Options.KillsLeader {
		return pauseMetrics
	}
	if r.Options.LinkMbit > 0 {
		return []metric{metrics[0], metrics[2], peerBytes, busiestLink, idleCPUs}
	}
	if r.Options.BySize {
		return []metric{busiestCPU, metrics[3], metrics[0], metrics[2]}
	}
	return metrics
}

// writeGrowth writes the table of clusters that differ in size.
func (r *Report) writeGrowth(to io.Writer) error {
	table := tabwriter.NewWriter(to, 0, 0, 1, ' ', 0)
	header := slices.Concat([]string{"load", "cluster", "capacity"}, titles(r.metrics()),
		[]string{"timeouts", "other failures"})
	writeHeader(table, header)
	for _, row := range r.Rows {
		title := row.Name
		for i, result := range row.Results {
			timeouts, failures := 0, 0
			for _, s := range result.Rounds {
				timeouts, failures = timeouts+s.Timeouts, failures+s.Failures
			}
			writeCells(table, slices.Concat(
				[]string{title, r.Systems[i], formatRatio(r.capacity(&result, &row.Results[0]))},
				result.cells(r.metrics()),
				[]string{strconv.Itoa(timeouts), strconv.Itoa(failures)}))
			title = ""
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	capacity := "Capacity is derived from the busiest node's CPU, not measured on separate machines."
	if r.Options.LinkMbit > 0 {
		capacity = "Capacity is the throughput, in multiples of the first cluster's."
	}
	_, err := fmt.Fprintf(to, "\n%s\n%s\n", r.caption(), capacity)
	return err
}

// capacity returns how many times the operations of base a cluster does with the same links, or
// else for the same CPU time of its busiest node. It compares round by round, because the machine's
// speed drifts.
func (r *Report) capacity(of, base *Result) float64 {
	ratios := make([]float64, len(of.Rounds))
	for i, s := range of.Rounds {
		if r.Options.LinkMbit > 0 {
			ratios[i] = s.PerSecond / base.Rounds[i].PerSecond
		} else {
			ratios[i] = base.Rounds[i].BusiestCPUus / s.BusiestCPUus
		}
	}
	return median(ratios)
}
