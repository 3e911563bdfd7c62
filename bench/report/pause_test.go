package report

import (
	"strings"
	"testing"
)

func TestPausesHaveTheirMedianAndExtremes(t *testing.T) {
	var result Result
	for _, ms := range []float64{900, 1500, 600} {
		result.Add(Sample{PauseUs: 1000 * ms})
	}
	r := Report{
		Options: Options{KillsLeader: true, Rounds: 3},
		Systems: []string{"etcd"},
		Rows:    []Row{{Results: []Result{result}}},
	}
	var table strings.Builder
	err := r.WriteTable(&table)
	got := strings.Join(strings.Fields(table.String()), " ")
	if err != nil || !strings.Contains(got, "| etcd | 900 ms | 600 ms | 1500 ms |") {
		t.Errorf("%v\n%s", err, &table)
	}
}
