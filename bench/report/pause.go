package report

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// pauseMetrics are the columns of a comparison that kills leaders.
var pauseMetrics = []metric{
	{"median pause", "less", func(s Sample) float64 { return s.PauseUs }, formatTime},
	{"shortest", "less", func(s Sample) float64 { return s.PauseMinUs }, formatTime},
	{"longest", "less", func(s Sample) float64 { return s.PauseMaxUs }, formatTime},
}

// pauses returns the shortest and the longest pause of all rounds.
func (r *Result) pauses() (shortest, longest float64) {
	var all []float64
	for _, s := range r.Rounds {
		all = append(all, s.PauseUs)
	}
	return slices.Min(all), slices.Max(all)
}

// writePauses writes the table of a comparison that kills leaders. It has one row.
func (r *Report) writePauses(to io.Writer) error {
	table := tabwriter.NewWriter(to, 0, 0, 1, ' ', 0)
	writeHeader(table, append([]string{"system"}, titles(pauseMetrics)...))
	for i, result := range r.Rows[0].Results {
		cells := []string{r.Systems[i]}
		for _, m := range pauseMetrics {
			cells = append(cells, m.format(m.value(result.Median)))
		}
		writeCells(table, cells)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(to, "\n%s\n", r.caption())
	return err
}
