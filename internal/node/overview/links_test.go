package overview_test

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/node/overview"
)

func TestDetoursAreNamed(t *testing.T) {
	answers := threeNodes()
	answers[1].Status.Nodes[2].Via, answers[2].Status.Nodes[1].Via = 1, 1
	if view := overview.Merge(answers); len(view.Warnings) > 0 {
		t.Errorf("warnings of new detours: %q", view.Warnings)
	}
	answers[1].Status.Nodes[2].DetourSeconds, answers[2].Status.Nodes[1].DetourSeconds = 10, 10
	view := overview.Merge(answers)
	want := "n1 relays for nodes that can't reach each other: n2 and n3. " +
		"Mend the network before you stop or remove it."
	if !slices.Equal(view.Warnings, []string{want}) || len(view.Troubles) > 0 {
		t.Errorf("warnings %q, troubles %q", view.Warnings, view.Troubles)
	}
}

func TestNodeThatDialsNobodyIsNamed(t *testing.T) {
	answers := threeNodes()
	cut := "n3 can connect to no other node, although they reach it: no route"
	for i, want := range [][]string{{}, {cut}} {
		to := &answers[2].Status.Nodes[i]
		to.Connected, to.Problem = false, "no route"
		if view := overview.Merge(answers); !slices.Equal(view.Troubles, want) {
			t.Errorf("without %d links: troubles %q", i+1, view.Troubles)
		}
	}
}
