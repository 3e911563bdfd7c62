package nodetest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestRecoveryRefusesMistakes makes the mistakes that an operator can make with a plan.
func TestRecoveryRefusesMistakes(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	s := newSite(t, 3)
	s.found(3, "")
	n1, n2, n3 := s.machines[0], s.machines[1], s.machines[2]
	const (
		report = "miruvor recover report /var/lib/miruvor > $(hostname).report"
		apply  = "miruvor recover apply /var/lib/miruvor plan --accept-data-loss"
	)
	refuses := func(m *machine, command, want string) {
		t.Helper()
		if out := m.run(command + " # exits with 1"); !strings.Contains(out, want) {
			t.Errorf("%s: want %q, got %s", command, want, out)
		}
	}
	makePlan := func() {
		for _, m := range s.machines[:2] {
			m.Kill()
			m.run(report)
		}
		n1.run("miruvor recover plan *.report --lost n3 > plan")
	}
	refuses(n1, report, "in use")
	n3.Kill()
	makePlan()
	refuses(n1, "miruvor recover plan n1.report --lost n3", "no report of n2")
	refuses(n1, "miruvor recover apply /var/lib/miruvor plan", "nothing was changed")
	refuses(n1, "head -c 99 plan | miruvor recover apply /var/lib/miruvor -", "not a whole plan")
	refuses(n3, apply, "without a report of n3")

	s.must(errors.Join(n1.Start(), n2.Start()))
	s.expectOneCluster(n1, n2)
	n1.Kill()
	refuses(n1, apply, "stale")

	makePlan()
	n1.run(apply)
	s.must(n1.Start())
	n2.expectStop("run miruvor recover apply")
	n3.expectStop("taken it as lost")
	n2.run(apply)
	s.must(n2.Start())
	s.expectOneCluster(n1, n2)

	n1.Kill()
	n1.run(apply) // does nothing
	s.must(n1.Start())
	s.expectOneCluster(n1, n2)
}

// expectStop starts a node that must stop by itself, for a reason.
func (m *machine) expectStop(reason string) {
	m.t.Helper()
	m.must(m.Start())
	await(m.t, m.name+" to stop", func(context.Context) error {
		if out := m.output.String(); m.Running() || !strings.Contains(out, reason) {
			return errors.New(out)
		}
		return nil
	})
}
