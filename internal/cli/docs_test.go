package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestTheManualHasEverySetting compares the table of docs/reference/configure.md with the flags,
// in both directions.
func TestTheManualHasEverySetting(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/configure.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(manual), "\n| setting | default | |\n")
	table, _, _ := strings.Cut(rest, "\n\n")
	rows := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (.*?) \\|").
		FindAllStringSubmatch(table, -1) {
		rows[row[1]] = strings.Trim(row[2], "`")
	}
	start, _, err := newRoot(nil).Find([]string{"start"})
	if err != nil {
		t.Fatal(err)
	}
	start.Flags().VisitAll(func(f *pflag.Flag) {
		row, ok := rows[f.Name]
		if !ok {
			t.Errorf("the manual does not tell of --%s", f.Name)
		}
		if f.DefValue != "" && row != f.DefValue {
			t.Errorf("the manual says that --%s is %s, it is %s", f.Name, row, f.DefValue)
		}
		delete(rows, f.Name)
	})
	for name := range rows {
		t.Errorf("the manual tells of --%s, which there is not", name)
	}
}

// TestTheManualHasEveryCommand checks that each "miruvor COMMAND" in README.md and the
// pages of docs/ exists.
func TestTheManualHasEveryCommand(t *testing.T) {
	pages, err := filepath.Glob("../../docs/[gri]*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, path := range append(pages, "../../README.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text.Write(page)
	}
	root := newRoot(nil)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	told := regexp.MustCompile("(?m)(?:\\./|^ *|`)miruvor ([a-z][a-z-]*)").
		FindAllStringSubmatch(text.String(), -1)
	if len(told) < 10 {
		t.Fatalf("only %d commands are told of", len(told))
	}
	for _, match := range told {
		name := match[1]
		if cmd, _, err := root.Find([]string{name}); err != nil || cmd == root {
			t.Errorf("the manual tells of miruvor %s, which there is not", name)
		}
	}
	for _, cmd := range root.Commands() {
		if !isTold(cmd, told) {
			t.Errorf("nothing tells of miruvor %s", cmd.Name())
		}
	}
}

func isTold(cmd *cobra.Command, told [][]string) bool {
	for _, match := range told {
		if match[1] == cmd.Name() {
			return true
		}
	}
	return false
}

// TestAlertsAreExplained: the page has a section for each alert rule, to which the rule
// links.
func TestAlertsAreExplained(t *testing.T) {
	rules, err := os.ReadFile("../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/reference/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(rules, -1)
	if len(names) == 0 {
		t.Fatal("there are no rules")
	}
	for _, m := range names {
		name := string(m[1])
		if !strings.Contains(string(page), "\n## "+name+"\n") {
			t.Errorf("docs/reference/alerts.md has no section %s", name)
		}
		runbook := "docs/reference/alerts.md#" + strings.ToLower(name)
		if !strings.Contains(string(rules), runbook+"\n") {
			t.Errorf("the rule %s does not name its section", name)
		}
	}
}
