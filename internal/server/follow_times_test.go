package server_test

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func (c *cluster) revisionAt(t time.Time) kv.Revision {
	return must(c.RevisionAt(c.t.Context(), kv.Range{}, t.Format(time.RFC3339Nano))).Revision
}

// moment is a time after a revision, and before the next one.
type moment struct {
	user     string
	at       time.Time
	revision kv.Revision
}

// writeAround writes before and after a moment.
func (h tenantHost) writeAround(user string) moment {
	c := h.as(user, "")
	m := moment{user: user, revision: c.put("good")}
	for isSampled := false; !isSampled; {
		m.at = time.Now()
		found, _ := c.RevisionAt(h.t.Context(), kv.Range{}, m.at.Format(time.RFC3339Nano))
		isSampled = found.Revision == m.revision && found.At.Equal(m.at.Truncate(time.Millisecond))
	}
	c.put("bad")
	return m
}

// The standby replays all of these writes later: some in its first copy, some after an outage.
func TestStandbyHasTheTimesOfItsSource(t *testing.T) {
	virtual.Test(t, testStandbyHasTheTimesOfItsSource)
}

func testStandbyHasTheTimesOfItsSource(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("shop", kvjson.TenantChange{})
	moments := []moment{a.writeAround("root"), a.writeAround("shop")}
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 2)
	b.stop()
	moments = append(moments, a.writeAround("root"), a.writeAround("shop"))
	b.start()
	b.awaitPromotable()
	b.root.promote(follow.Request{})
	for _, m := range moments {
		if got := b.as(m.user, "").revisionAt(m.at); got != m.revision {
			t.Errorf("%s was at revision %d at %v, not at %d", m.user, m.revision, m.at, got)
		}
	}
}
