package nodetest

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// loseAndRepairPrimary ends with a restore, for which follow stays in the settings.
func loseAndRepairPrimary(t *testing.T, doc *section) {
	primary, standby := newSite(t, 3), newSite(t, 3)
	primary.found(3, "")
	standby.acknowledged = primary.acknowledged
	var source []string
	for i, m := range standby.machines {
		source = append(source, primary.machines[i].endpoint)
		primary.replaced = append(primary.replaced, fmt.Sprintf("10.2.0.%d:2379", i+1), m.endpoint)
	}
	standby.found(3, "follow: ["+strings.Join(source, ", ")+"]")
	standby.awaitOwnVerdicts(true)
	for _, m := range primary.machines {
		m.Kill()
	}
	standby.awaitOwnVerdicts(false)
	readSection(t, "standby.md: When the primary is lost").next(primary.machines[0])
	standby.expectOneCluster(standby.machines...)

	doc.next(primary.machines...)
	if out := doc.next(primary.machines...); !strings.Contains(out, "before-start-over") {
		t.Errorf("no file is named in: %s", out)
	}
	doc.next(primary.machines[0])
	standby.awaitOwnVerdicts(true)
	primary.expectOneCluster(primary.machines[1], standby.machines[1])

	standby.lose(standby.machines...)
	primary.backUp()
	restore := readSection(t, restoreSection)
	for range 3 {
		restore.next(primary.machines...)
	}
	primary.expectOneCluster(primary.machines...)
	primary.machines[0].run("sudo systemctl restart miruvor")
	primary.expectOneCluster(primary.machines...)
}

// awaitOwnVerdicts asks each node by itself.
func (s *site) awaitOwnVerdicts(promotable bool) {
	for _, m := range s.machines {
		await(s.t, "the verdict of "+m.name, func(ctx context.Context) error {
			st, err := m.client.Status(ctx)
			if f := st.Follow; err == nil &&
				(f == nil || f.Verdict == nil || f.Verdict.Promotable != promotable) {
				err = fmt.Errorf("it has %+v%s", f, s.outputs())
			}
			return err
		})
	}
}
