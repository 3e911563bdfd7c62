package cli

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// tells FILE PORT... checks that at least one of the ports has each metric in a file:
// name{label,label} or name{label="value"}.
func tells(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: tells FILE PORT...")
	}
	var told strings.Builder
	for _, port := range args[1:] {
		told.WriteString(metricsAt(ts, port))
	}
	for line := range strings.Lines(ts.ReadFile(args[0])) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if !metricPattern(line).MatchString(told.String()) {
			ts.Fatalf("there is no metric %s", line)
		}
	}
}

// measures LINE PORT waits until the metrics at a port have a line.
func measures(ts *testscript.TestScript, _ bool, args []string) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); <-ticker.C {
		if strings.Contains(metricsAt(ts, args[1]), "\n"+args[0]+"\n") {
			return
		}
	}
	ts.Fatalf("the metrics never had %q", args[0])
}

func metricsAt(ts *testscript.TestScript, port string) string {
	resp, err := http.Get("http://127.0.0.1:" + port + "/metrics")
	ts.Check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	ts.Check(err)
	return string(text)
}

// metricPattern returns a pattern for a metric with the labels of
// name{label,label="value"}, which are sorted.
func metricPattern(item string) *regexp.Regexp {
	name, labels, _ := strings.Cut(strings.TrimSuffix(item, "}"), "{")
	pattern := "(?m)^" + regexp.QuoteMeta(name)
	if labels == "" {
		return regexp.MustCompile(pattern + "[{ ]")
	}
	pattern += "{"
	for label := range strings.SplitSeq(labels, ",") {
		key, value, hasValue := strings.Cut(label, "=")
		if !hasValue {
			value = `"[^"]+"`
		}
		pattern += ".*" + key + "=" + value
	}
	return regexp.MustCompile(pattern)
}

// monitored are the names in alert rules and dashboards.
var monitored = regexp.MustCompile(`\b(miruvor|process)_[a-z0-9_]+`)

// monitors FILE PORT... checks that at least one of the ports has each metric used in a
// file of the directory deploy.
func monitors(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: monitors FILE PORT...")
	}
	text, err := os.ReadFile(filepath.Join(ts.Getenv("DEPLOY"), args[0]))
	ts.Check(err)
	names := monitored.FindAllString(string(text), -1)
	if len(names) < 10 {
		ts.Fatalf("%s asks for %d metrics only", args[0], len(names))
	}
	slices.Sort(names)
	list := ts.MkAbs("monitored")
	ts.Check(os.WriteFile(list, []byte(strings.Join(slices.Compact(names), "\n")), 0o600))
	tells(ts, false, append([]string{list}, args[1:]...))
}
