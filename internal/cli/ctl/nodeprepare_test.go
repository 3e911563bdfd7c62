package ctl

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/verdict"
)

// TestRolloutPlan goes to three pods, from nodes that are ready (r) or down (-).
func TestRolloutPlan(t *testing.T) {
	for states, want := range map[string]string{
		"rrr": "[] <nil>", "rr-": "[] <nil>", "r": "[] <nil>", "rrr-r": "[db-4 db-3] <nil>",
		"-rr":   "[] db-0 is down, and an update would restart db-2",
		"r-rrr": "[] db-1 is down, and an update would restart db-2",
	} {
		nodes := []verdict.Node{{Name: "db-other-7", Condition: verdict.StateReady}}
		for i, state := range states {
			n := verdict.Node{Name: fmt.Sprint("db-", i), Condition: verdict.StateReady}
			if state == '-' {
				n.Condition = verdict.StateDown
			}
			nodes = append(nodes, n)
		}
		if got := fmt.Sprint(statefulSet{"db", 3}.plan(nodes)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", states, got, want)
		}
	}
}

func TestRolloutBeforeInstallation(t *testing.T) {
	for _, answer := range []*net.DNSError{{IsNotFound: true}, {IsTimeout: true}} {
		lookup := func(context.Context, string) ([]string, error) { return nil, answer }
		cmd := (&rollout{lookupHost: lookup}).command()
		cmd.SetArgs([]string{"db", "3", "--if-resolves=db.svc", "--cacert=missing"})
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(t.Context()); (err == nil) != answer.IsNotFound {
			t.Errorf("%#v: %v", answer, err)
		}
	}
}
