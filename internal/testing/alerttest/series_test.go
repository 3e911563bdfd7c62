package alerttest

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	rulesPath = "../../../deploy/prometheus/alerts.yaml"
	// So many scrapes become a series with a sample for each of so many minutes.
	scrapes, minutes = 3, 60
	scrapePause      = 3 * time.Second
)

var rules = sync.OnceValue(func() string { return string(must(os.ReadFile(rulesPath))) })

// inRules returns the first group of each match in the rules.
func inRules(pattern string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(rules(), -1) {
		found = append(found, match[1])
	}
	return found
}

var usedMetrics = sync.OnceValue(func() []string { return inRules(`(miruvor_\w+)`) })

// scrape has the value of each series that the rules use.
type scrape map[string]float64

func (n *member) series(name, labels string) string {
	return fmt.Sprintf(`%s{job="kv",instance=%q,%s}`, name, n.name, labels)
}

func (n *member) scrape() scrape {
	var page strings.Builder
	if request("GET", n.metrics+"/metrics", "", &page) != nil {
		return scrape{n.series("up", ""): 0}
	}
	s := scrape{n.series("up", ""): 1}
	for line := range strings.Lines(page.String()) {
		end := strings.LastIndexByte(line, ' ')
		name, labels, _ := strings.Cut(strings.TrimSuffix(line[:end], "}"), "{")
		if slices.Contains(usedMetrics(), name) {
			s[n.series(name, labels)] = must(strconv.ParseFloat(strings.TrimSpace(line[end:]), 64))
		}
	}
	return s
}

func (c *cluster) scrape() scrape {
	all := scrape{}
	for _, n := range c.nodes {
		maps.Copy(all, n.scrape())
	}
	return all
}

// observation is some scrapes, and the time from the first to the last.
type observation struct {
	scrapes []scrape
	took    time.Duration
}

// at continues a series as it has moved. One that rose from each scrape to the next goes on at that
// rate. Any other counter stands still, and a gauge repeats its values and its gaps.
func (o *observation) at(series string, minute int) (value float64, exists bool) {
	first, rises := o.scrapes[0][series]
	for i, s := range o.scrapes[1:] {
		rises = rises && s[series] > o.scrapes[i][series]
	}
	last, exists := o.scrapes[len(o.scrapes)-1][series]
	switch {
	case rises:
		return last + (last-first)/o.took.Minutes()*float64(minute), true
	case cumulative.MatchString(series):
		return last, exists
	}
	value, exists = o.scrapes[minute%len(o.scrapes)][series]
	return value, exists
}

var (
	cumulative = regexp.MustCompile(`^\w+_(total|bucket|term)\{`)
	unixTime   = regexp.MustCompile(`^\w+_time(stamp)?_seconds\{`)
)

func TestSeriesGoOnAsTheyMoved(t *testing.T) {
	o := observation{took: time.Minute, scrapes: []scrape{
		{"rises_total{": 1, "once_total{": 0, "flaps{": 1},
		{"rises_total{": 2, "once_total{": 1, "flaps{": 0},
		{"rises_total{": 3, "once_total{": 1, "flaps{": 1},
	}}
	for series, want := range (scrape{"rises_total{": 23, "once_total{": 1, "flaps{": 0}) {
		if got, _ := o.at(series, 10); got != want {
			t.Errorf("%s: %v, want %v", series, got, want)
		}
	}
}

type object = map[string]any

// observe returns the input of promtool: the first scrape, and then the present state. It leaves
// out the metrics that some rules do not use.
func (c *cluster) observe(rules string) (input []object) {
	var o observation
	all, began := maps.Clone(c.first), time.Now()
	for i := range scrapes {
		<-time.After(time.Duration(min(i, 1)) * scrapePause)
		o.took = time.Since(began)
		o.scrapes = append(o.scrapes, c.scrape())
		maps.Copy(all, o.scrapes[i])
	}
	for series := range all {
		if name, _, _ := strings.Cut(series, "{"); !strings.Contains(rules, name) {
			continue
		}
		format := func(value float64, exists bool) string {
			if !exists {
				return "stale"
			} else if unixTime.MatchString(series) { // promtool begins in 1970
				value -= float64(began.Unix())
			}
			return strconv.FormatFloat(value, 'f', -1, 64)
		}
		first, existed := c.first[series]
		values := []string{format(first, existed)}
		for minute := range minutes {
			values = append(values, format(o.at(series, minute)))
		}
		input = append(input, object{"series": series, "values": strings.Join(values, " ")})
	}
	return input
}

// fires waits until these alerts would fire if things stayed as they are.
func (c *cluster) fires(alerts ...string) {
	c.Helper()
	c.awaitAlerts(strings.Join(alerts, "|"), alerts)
}

// isQuiet waits until no alert would.
func (c *cluster) isQuiet() {
	c.Helper()
	c.awaitAlerts(".*", nil)
}

func (c *cluster) awaitAlerts(pattern string, alerts []string) {
	c.Helper()
	var want []object
	for _, name := range alerts {
		c.tried.Store(name, true)
		want = append(want, object{"labels": `{alertname="Miruvor` + name + `"}`, "value": 1})
	}
	// promtool is much faster without the other alerts.
	chosen := inRules(`(?s)^(.*?\n) +- alert:`)[0] +
		strings.Join(inRules(`( +- alert: Miruvor(?:`+pattern+`)\n(?:.+\n)+)`), "")
	checks := []object{{
		"expr": `group by (alertname) (ALERTS{alertstate="firing"})`, "exp_samples": want,
		"eval_time": fmt.Sprint(minutes, "m"),
	}}
	path, began := filepath.Join(c.TempDir(), "test.json"), time.Now()
	must(0, os.WriteFile(path+".yaml", []byte(chosen), 0o600))
	c.await(func() error {
		input := c.observe(chosen)
		test := object{"interval": "1m", "input_series": input, "promql_expr_test": checks}
		file := object{"rule_files": []string{path + ".yaml"}, "tests": []any{test}}
		must(0, os.WriteFile(path, must(json.Marshal(file)), 0o600))
		if out, err := exec.Command(*promtool, "test", "rules", path).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	c.Logf("%v after %v", alerts, time.Since(began).Round(time.Second))
}
