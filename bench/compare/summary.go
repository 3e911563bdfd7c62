package main

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Lines of what the outside programs print. Each has one number.
var (
	benchmarkRate   = regexp.MustCompile(`Requests/sec:\t(\S+)`)
	benchmarkBucket = regexp.MustCompile(`\[(\d+)\]\t\|`)
	benchmarkP50    = regexp.MustCompile(` 50% in (\S+) secs`)
	benchmarkP99    = regexp.MustCompile(` 99% in (\S+) secs`)
	ycsbCount       = regexp.MustCompile(`(?m)^TOTAL .* Count: ([^,]+),`)
	ycsbRate        = regexp.MustCompile(`(?m)^TOTAL .* OPS: ([^,]+),`)
	ycsbP50         = regexp.MustCompile(`(?m)^TOTAL .* 50th\(us\): ([^,]+),`)
	ycsbP99         = regexp.MustCompile(`(?m)^TOTAL .* 99th\(us\): ([^,]+),`)
)

// Both programs exit with 0 after failed operations.
var errOperations = errors.New("operations failed")

// parseBenchmark reads the output of etcd's benchmark. txn-mixed has summaries of reads and of
// writes: their rates are added, and the higher latencies count.
func parseBenchmark(output string, total int) (outcome, error) {
	if strings.Contains(output, "Error distribution:") {
		return outcome{}, errOperations
	}
	var o outcome
	for _, summary := range strings.Split(output, "\nSummary:\n")[1:] {
		o.count += sum(benchmarkBucket, summary)
		o.perSecond += sum(benchmarkRate, summary)
		o.p50us = max(o.p50us, 1e6*sum(benchmarkP50, summary))
		o.p99us = max(o.p99us, 1e6*sum(benchmarkP99, summary))
	}
	return o, o.check(total)
}

// parseWatchLatency reads the summary of the events, which follows that of the puts.
func parseWatchLatency(output string, puts int) (outcome, error) {
	_, events, _ := strings.Cut(output, "Watch events summary:")
	return parseBenchmark(events, puts*latencyWatchers)
}

// parseYCSB reads go-ycsb's line for all kinds of operations together.
func parseYCSB(output string, total int) (outcome, error) {
	if strings.Contains(output, "_ERROR") {
		return outcome{}, errOperations
	}
	o := outcome{
		count: sum(ycsbCount, output), perSecond: sum(ycsbRate, output),
		p50us: sum(ycsbP50, output), p99us: sum(ycsbP99, output),
	}
	return o, o.check(total)
}

// check refuses an outcome that lacks operations or figures. The median may be missing: benchmark
// omits a latency of 0, which is that of an event that arrives before the answer to its put.
func (o outcome) check(total int) error {
	if o.count != float64(total) {
		return fmt.Errorf("the output counts %.0f operations, not %d", o.count, total)
	}
	if o.perSecond > 0 && o.p50us >= 0 && o.p99us > 0 {
		return nil
	}
	return errors.New("the output lacks a rate or a latency; p99 needs 100 operations of a kind")
}

// sum adds the numbers in all matches. It is NaN if one is malformed.
func sum(line *regexp.Regexp, text string) (sum float64) {
	for _, match := range line.FindAllStringSubmatch(text, -1) {
		number, err := strconv.ParseFloat(match[1], 64)
		if err != nil {
			return math.NaN()
		}
		sum += number
	}
	return sum
}
