package overview_test

import (
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

func TestCertificates(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	a := threeNodes()
	for i := range 2 {
		a[i].Status.Certificates = []kv.Certificate{
			{Port: "peer", Kind: "own", Name: "fine", Expires: day(30)},
			{Port: "peer", Kind: "intermediate", Name: "mid", Expires: day(3), Due: true},
			{Port: "client", Kind: "intermediate", Name: "mid", Expires: day(3), Due: true},
		}
	}
	a[2].Status.Certificates = []kv.Certificate{
		{Kind: "own", Name: "old\x1b", Expires: day(1), Due: true, Expired: true},
	}
	v := overview.Merge(a)
	want := []string{
		`the certificate "old\x1b" of n3 expired on 2030-01-01 00:00 UTC`,
		`the intermediate certificate "mid" of n1, n2 expires on 2030-01-03 00:00 UTC. ` +
			"Replace the file; no restart is needed.",
	}
	if !slices.Equal(v.Troubles, want[:1]) || !slices.Equal(v.Warnings, want[1:]) {
		t.Errorf("troubles %q, warnings %q", v.Troubles, v.Warnings)
	}
	if !v.FirstExpiry().Equal(day(1)) {
		t.Errorf("the first expiry is %v", v.FirstExpiry())
	}
}
