package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The summary leaves out the time in which the cluster spreads, but not its failures.
func TestReport(t *testing.T) {
	var samples []sample
	for i := range 40 {
		s := sample{at: time.Duration(i+1) * slice, nodes: 9, shards: 8, perSecond: 50, failures: 1}
		if i < 6 {
			s.nodes, s.shards, s.perSecond = 3, 1, 100
		} else if i >= 40-lastMinute {
			s.perSecond = 350
		}
		samples = append(samples, s)
	}
	want := "100 a second with 3 nodes; 350 in the last minute, with 9 nodes and 8 shards: " +
		"3.5 times as many. 40 requests failed."
	if got := summary(samples); got != want {
		t.Errorf("the summary is %q", got)
	}
	o, err := parse([]string{"-plot", filepath.Join(t.TempDir(), "plot.svg")})
	if err == nil {
		err = o.draw(samples)
	}
	if err != nil {
		t.Fatal(err)
	}
	if svg, err := os.ReadFile(o.plot); !strings.Contains(string(svg), "3 nodes become 9") {
		t.Errorf("%v: %s", err, svg)
	}
}
