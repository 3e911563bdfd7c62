package offline

import (
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
)

func TestPrintCoverage(t *testing.T) {
	at := time.Date(2026, 5, 17, 14, 30, 0, 0, time.UTC)
	var made backup.Replayed
	made.Tenants = backup.TenantTotals{Count: 6, Omitted: 1}
	made.Coverage = backup.Coverage{At: at, UsersAt: at.Add(-time.Hour), Damage: "f is cut off"}
	made.Coverage.Except = []backup.TenantAsOf{
		{Name: "a", At: at.Add(-time.Millisecond)},
		{Name: "b", At: at.Add(-time.Minute)},
		{Name: "c", At: at.Add(time.Minute)},
		{Name: "d", Lost: true},
		{Name: "e", At: at.Add(-samplingLag)},
	}
	const want = `miruvor: a partial journal is left out: f is cut off
miruvor: tenants as of 2026-05-17T14:30:00Z, exactly: 2 of 7
miruvor: tenants that may lack the writes of the last 300ms: "a", "e"
miruvor: tenants as of 2026-05-17T14:29:00Z, which is 1m0s earlier: "b"
miruvor: tenants as of 2026-05-17T14:31:00Z, which is 1m0s later: "c"
miruvor: tenants that are lost, since these files lack their keys: "d"
miruvor: users, settings and the list of tenants may lack the changes after 2026-05-17T13:30:00Z.` +
		" A tenant that was made since may be missing, and a prefix that it claimed is then empty\n"
	var got strings.Builder
	if PrintCoverage(&got, &made); got.String() != want {
		t.Errorf("got:\n%s", &got)
	}
}
