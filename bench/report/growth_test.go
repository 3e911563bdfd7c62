package report

import (
	"strings"
	"testing"
)

func TestCapacityIsComparedRoundByRound(t *testing.T) {
	results := make([]Result, 2)
	for _, round := range [][2]float64{{30, 15}, {80, 40}, {20, 50}} {
		results[0].Add(Sample{BusiestCPUus: round[0]})
		results[1].Add(Sample{BusiestCPUus: round[1], Timeouts: 1, Failures: 2})
	}
	r := &Report{
		Options: Options{BySize: true}, Systems: []string{"3x1", "9x9"},
		Rows: []Row{{Name: "put", Results: results}},
	}
	var table strings.Builder
	if err := r.WriteTable(&table); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"| 9x9 | 2.00× | 40.0 µs", "| 3 | 6 |"} {
		if !strings.Contains(strings.Join(strings.Fields(table.String()), " "), want) {
			t.Errorf("no %q in\n%s", want, &table)
		}
	}
}
