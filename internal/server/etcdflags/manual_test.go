package etcdflags

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestTheManualHasEveryFlag holds the tables of docs/reference/etcd-flags.md against the flags.
func TestTheManualHasEveryFlag(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/etcd-flags.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, rows := range []string{doneRows(), otherRows(Refused), otherRows(Ignored)} {
		table := "|---|\n" + strings.ReplaceAll(rows, "|  ", "| ") + "\n"
		if !strings.Contains(string(manual)+"\n", table) {
			t.Errorf("a table of etcd-flags.md needs these rows, and no others:\n%s", rows)
		}
	}
}

func doneRows() string {
	var b strings.Builder
	for i := range Flags {
		if f := &Flags[i]; f.Effect == Done && f.Name != "help" && f.Name != "version" {
			setting := strings.ReplaceAll("`"+f.Setting+"`", "``", "")
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f.Name, setting, f.Text)
		}
	}
	return b.String()
}

// otherRows has a row for each reason.
func otherRows(effect Effect) string {
	var reasons []string
	flags := map[string][]string{}
	for i := range Flags {
		f := &Flags[i]
		if f.Effect != effect {
			continue
		}
		if !slices.Contains(reasons, f.Text) {
			reasons = append(reasons, f.Text)
		}
		flags[f.Text] = append(flags[f.Text], "`"+f.Name+"`")
	}
	var b strings.Builder
	for _, reason := range reasons {
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(flags[reason], ", "), reason)
	}
	return b.String()
}
