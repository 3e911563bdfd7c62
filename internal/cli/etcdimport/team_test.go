package etcdimport

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestJobsEndTogether(t *testing.T) {
	a, b := new(job), new(job)
	both := &team{idleAt: map[*job]kv.Revision{a: 0, b: 0}}
	if both.mayEnd(a, 5) || both.mayEnd(b, 0) || both.mayEnd(b, 9) {
		t.Error("a job ends while the other lags")
	}
	if !both.mayEnd(a, 9) || !both.mayEnd(b, 0) {
		t.Error("a job goes on after both were idle")
	}
}
