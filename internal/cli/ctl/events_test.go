package ctl

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/node/eventlog"
)

func TestFollowPrintsEachEventOnce(t *testing.T) {
	var p eventPrinter
	for _, poll := range [][2]string{{"abd", "bd"}, {"abd", ""}, {"abcdef", "cef"}} {
		var all []eventlog.Event
		for _, id := range poll[0] {
			all = append(all, eventlog.Event{ID: string(id)})
		}
		var got []byte
		for _, e := range p.news(all, 2, time.Time{}) {
			got = append(got, e.ID...)
		}
		if string(got) != poll[1] {
			t.Errorf("of %q it prints %q, want %q", poll[0], got, poll[1])
		}
	}
}
