package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// metric is a column of the table, and of the plot.
type metric struct {
	title  string
	better string // "more" or "less"
	value  func(Sample) float64
	format func(float64) string
}

var metrics = []metric{
	{"per second", "more", func(s Sample) float64 { return s.PerSecond }, formatCount},
	{"p50", "less", func(s Sample) float64 { return s.P50us }, formatTime},
	{"p99", "less", func(s Sample) float64 { return s.P99us }, formatTime},
	{"server CPU/op", "less", func(s Sample) float64 { return s.ServerCPUus }, formatTime},
}

var (
	relativeCPU = metric{
		"÷ client's", "less", func(s Sample) float64 { return s.RelativeCPU }, formatFactor,
	}
	resident = metric{
		"resident", "less", func(s Sample) float64 { return s.ResidentBytes }, formatBytes,
	}
	ownMemory = metric{"own", "less", func(s Sample) float64 { return s.OwnBytes }, formatBytes}
	// columns are those of a table. Its plot has only the metrics.
	columns       = slices.Concat(metrics, []metric{relativeCPU, resident, ownMemory})
	commandMemory = metric{
		"its memory", "less", func(s Sample) float64 { return s.ClientBytes }, formatBytes,
	}
	commandColumns = []metric{
		{"wall time", "less", func(s Sample) float64 { return s.P50us }, formatTime},
		{"command's CPU", "less", func(s Sample) float64 { return s.ClientCPUus }, formatTime},
		commandMemory, metrics[3], resident,
	}
)

func (row *Row) columns() []metric {
	if row.Unit == Command {
		return commandColumns
	}
	return columns
}

// WriteTable writes Markdown: a line for each row and system, with the median of each figure and
// its spread. Two systems get a line with the ratios of their medians.
func (r *Report) WriteTable(to io.Writer) error {
	if r.Options.BySize {
		return r.writeGrowth(to)
	}
	if r.Options.KillsLeader {
		return r.writePauses(to)
	}
	table := newTable(to, "load", r.Rows[0].columns())
	for _, row := range r.Rows {
		row.write(table, r.Systems, row.Title)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	var notes strings.Builder
	if at := slices.IndexFunc(r.Rows, func(row Row) bool { return row.Name == "idle" }); at >= 0 {
		for i, result := range r.Rows[at].Results {
			fmt.Fprintf(&notes, "While idle, %s read %.1f kB a second in all.\n",
				r.Systems[i], result.Median.ReadBytes/1e3)
		}
	}
	for i, size := range r.Sizes {
		fmt.Fprintf(&notes, "Afterwards %s used %d MB of disk in all.\n",
			r.Systems[i], size.DiskBytes/1e6)
	}
	_, err := fmt.Fprintf(to, "\n%s\n%s", r.caption(), notes.String())
	return err
}

// newTable writes the header of a table whose first column has a title.
func newTable(to io.Writer, title string, columns []metric) *tabwriter.Writer {
	table := tabwriter.NewWriter(to, 0, 0, 1, ' ', 0)
	writeHeader(table, append([]string{title, "system"}, titles(columns)...))
	return table
}

func writeHeader(table io.Writer, header []string) {
	writeCells(table, header)
	writeCells(table, slices.Repeat([]string{"---"}, len(header)))
}

func titles(columns []metric) (all []string) {
	for _, m := range columns {
		all = append(all, m.title)
	}
	return all
}

// cells returns the median of each column, and its spread if there are several slices.
func (r *Result) cells(columns []metric) (all []string) {
	for _, m := range columns {
		cell := m.format(m.value(r.Median))
		if m.value(r.Median) == 0 { // as for an idle system, which has no latency
			cell = ""
		} else if len(r.Rounds) > 1 {
			cell += fmt.Sprintf(" ±%.0f%%", 100*r.spread(m))
		}
		all = append(all, cell)
	}
	return all
}

func (row *Row) write(table io.Writer, systems []string, title string) {
	for i, result := range row.Results {
		writeCells(table, append([]string{title, systems[i]}, result.cells(row.columns())...))
		title = ""
	}
	if len(row.Results) == 2 {
		cells := []string{"", "ratio"}
		for _, m := range row.columns() {
			cells = append(cells, formatRatio(row.ratio(m)))
		}
		writeCells(table, cells)
	}
}

// spread returns the largest distance of a slice from the median, as a fraction of the median.
func (r *Result) spread(m metric) (spread float64) {
	if median := m.value(r.Median); median > 0 {
		for _, s := range r.Rounds {
			spread = max(spread, math.Abs(m.value(s)/median-1))
		}
	}
	return spread
}

// ratio is the first system's figure in parts of the last one's.
func (row *Row) ratio(m metric) float64 {
	first, last := row.Results[0].Median, row.Results[len(row.Results)-1].Median
	if m.value(last) == 0 {
		return 0
	}
	return m.value(first) / m.value(last)
}

func writeCells(to io.Writer, cells []string) {
	fmt.Fprintln(to, "| "+strings.Join(cells, "\t| ")+"\t|")
}

// caption says how it was measured.
func (r *Report) caption() string {
	o := r.Options
	network := "on loopback"
	if o.RoundTripMs > 0 {
		network += fmt.Sprintf(" with round trips of %d ms between them", o.RoundTripMs)
	}
	if o.LinkMbit > 0 {
		network = fmt.Sprintf("with a link of %d Mbit/s each way for each node", o.LinkMbit)
	}
	layout := fmt.Sprintf("%d nodes each %s; Miruvor's shards: %d", o.Nodes, network, o.Shards)
	clients := fmt.Sprintf("clientv3, %d connections", o.Connections)
	if o.OverHTTP {
		clients = "HTTP/1.1, a connection for each client"
	} else if r.Rows[0].Unit == Command {
		clients = "one command at a time"
	}
	if o.BySize {
		layout = "Nodes x shards " + network
		clients += fmt.Sprintf(" and %d clients a node", o.Clients)
	}
	if o.Tenants {
		layout += "; each shard is a tenant"
	}
	rounds := fmt.Sprintf("Medians of %d interleaved slices", o.Rounds)
	if o.Rounds == 1 {
		rounds = "One slice"
	}
	if len(o.Programs) > 0 {
		clients = fmt.Sprintf("%s, %d clients", strings.Join(o.Programs, " and "), o.Clients)
	} else {
		rounds += fmt.Sprintf(" of %g s", o.SliceSeconds)
	}
	values := "values"
	if o.PodValues {
		values = "pods"
	}
	if o.KillsLeader {
		rounds = fmt.Sprintf("Kills of each system's leader: %d, interleaved", o.Rounds)
	}
	return fmt.Sprintf("%s; %d keys of %d bytes, %s of %d bytes.\n"+
		"%s; %s.\n"+
		"%s, %d CPUs for servers and load together; fsync %s.",
		layout, o.Keys, o.KeyBytes, values, o.ValueBytes,
		rounds, clients,
		r.Host.Processor, r.Host.CPUs, formatTime(r.Host.FsyncP50us))
}

func formatCount(n float64) string {
	digits := strconv.FormatFloat(n, 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func formatTime(us float64) string {
	switch {
	case us >= 100_000:
		return fmt.Sprintf("%.0f ms", us/1000)
	case us >= 1000:
		return fmt.Sprintf("%.2f ms", us/1000)
	case us >= 100:
		return fmt.Sprintf("%.0f µs", us)
	default:
		return fmt.Sprintf("%.1f µs", us)
	}
}

func formatBytes(bytes float64) string { return fmt.Sprintf("%.0f MB", bytes/1e6) }

func formatFactor(factor float64) string { return fmt.Sprintf("%.2f", factor) }

func formatRatio(ratio float64) string {
	if ratio == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f×", ratio)
}
