package verdict

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestOnlyLastingFindingsAreTold(t *testing.T) {
	var lasting Lasting
	var told []string
	// Each letter is a look, five seconds after the last: all is well, or n3 is down.
	for i, state := range "wdwddddww" {
		s := newScene(3)
		for i := range s.answers {
			s.answers[i].Status.Ready = true
		}
		if state == 'd' {
			s.stop(3)
		}
		now := wire.Instant(i) * wire.Instant(5*time.Second)
		begun, ended := lasting.Update(now, Judge(&s.m, s.reports()))
		for _, f := range begun {
			told = append(told, fmt.Sprint(i, " begins ", f.Kind))
		}
		for _, f := range ended {
			told = append(told, fmt.Sprint(i, " ends ", f.Kind))
		}
	}
	want := []string{"5 begins shard_at_risk", "7 ends shard_at_risk"}
	if !slices.Equal(told, want) {
		t.Errorf("told %q, want %q", told, want)
	}
}
