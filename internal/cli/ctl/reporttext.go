package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/meter"
)

// printScope says what a report of slow or top leaves out.
func printScope(out io.Writer, scope meter.Scope, nodes []meter.Source) {
	for _, n := range nodes {
		if n.Error != "" {
			fmt.Fprintf(out, "partial, without %s: %s\n", nameOrNone(n.Name), n.Error)
		}
	}
	if scope.OnlyUser != "" {
		fmt.Fprintf(out, "only the requests of %s; the role root sees all\n",
			nameOrNone(scope.OnlyUser))
	}
}

// printColumns aligns lines at their tabs.
func printColumns(out io.Writer, lines []string) error {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(lines, "\n"))
	_ = table.Flush() // a buffer has no errors
	return term.PrintLines(out, slices.Collect(strings.Lines(text.String())),
		func(line string) string { return strings.TrimRight(line, " \n") })
}

// cellRunesMax bounds a client's text in a table.
const cellRunesMax = 60

// nameOrNone returns a name that a client has chosen, as a cell of a table.
func nameOrNone(name string) string {
	if name == "" {
		return "(none)"
	}
	return term.Shortened(term.Printable([]byte(name)), cellRunesMax)
}

func millisText(millis float64) string {
	switch {
	case millis == 0:
		return "-"
	case millis < 10:
		return fmt.Sprintf("%.1fms", millis)
	case millis < 1000:
		return fmt.Sprintf("%.0fms", millis)
	}
	return fmt.Sprintf("%.2fs", millis/1000)
}
