package main

import (
	"fmt"
	"strings"
	"testing"
)

// summary has the lines of etcd's benchmark that are read, and some that are similar.
func summary(count int, rate, p50, p99 string) string {
	return fmt.Sprintf("\nSummary:\n  Requests/sec:\t%s\n  0.001 [1]\t|\n  0.002 [%d]\t|∎∎\n"+
		"  50%% in %s secs.\n  99%% in %s secs.\n  99.9%% in 9 secs.\n", rate, count-1, p50, p99)
}

func TestOutputsOfPrograms(t *testing.T) {
	one := summary(200, "1500.5", "5e-04", "0.25")
	mixed := summary(120, "30", "0.5", "1") + summary(80, "20", "0.25", "2")
	watch := one + "\nWatch events summary:\n" + summary(20_000, "9000", "0.125", "0.5")
	early := strings.Replace(watch, "  50% in 0.125 secs.\n", "", 1)
	ycsb := "READ   - Takes(s): 0.1, Count: 90, OPS: 900.0, 50th(us): 1, 99th(us): 2, \n" +
		"TOTAL  - Takes(s): 0.1, Count: 200, OPS: 2000.5, 50th(us): 700, 99th(us): 4000, " +
		"99.9th(us): 5000, 99.99th(us): 6000\n"
	for _, c := range []struct {
		name, row, output string
		want              outcome
		err               string
	}{
		{"one summary", "benchmark-put", one, outcome{200, 1500.5, 500, 250_000, 0, 0, 0, 0}, ""},
		{"two", "benchmark-txn-mixed", mixed, outcome{200, 50, 500_000, 2e6, 0, 0, 0, 0}, ""},
		{"events", "benchmark-watch-latency", watch, outcome{2e4, 9000, 125e3, 5e5, 0, 0, 0, 0}, ""},
		{"early", "benchmark-watch-latency", early, outcome{2e4, 9000, 0, 5e5, 0, 0, 0, 0}, ""},
		{"all kinds", "ycsb-a", ycsb, outcome{200, 2000.5, 700, 4000, 0, 0, 0, 0}, ""},
		{"no events", "benchmark-watch-latency", one, outcome{}, "counts 0"},
		{"nothing", "benchmark-put", "", outcome{}, "counts 0"},
		{"nothing", "ycsb-a", "", outcome{}, "counts 0"},
		{"too few", "benchmark-put", summary(199, "1", "1", "1"), outcome{}, "counts 199"},
		{"no number", "benchmark-put", summary(200, "1", "fast", "1"), outcome{}, "lacks"},
		{"no p99", "ycsb-a", strings.ReplaceAll(ycsb, " 99th", " p99"), outcome{}, "lacks"},
		{"failure", "benchmark-put", one + "\nError distribution:\n", outcome{}, "failed"},
		{"failure", "ycsb-e", "SCAN_ERROR - Count: 1,\n" + ycsb, outcome{}, "failed"},
	} {
		got, err := outsideRows[c.row].parse(c.output, 200)
		if c.err == "" && (err != nil || got != c.want) {
			t.Errorf("%s, %s: %+v, %v; want %+v", c.row, c.name, got, err, c.want)
		}
		if c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s, %s: %v, want an error with %q", c.row, c.name, err, c.err)
		}
	}
}
