package overview

import (
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// diagnoseFindings reports the findings. Of a node that is down, diagnoseNodes knows more.
func (t *View) diagnoseFindings() {
	for _, f := range t.Findings {
		if f.Kind != health.NodeDown {
			t.report("%s", f.Cause)
			t.advise(f.Remedy)
		}
	}
}

func statusAnswers(answers []Answer) []kv.StatusAnswer {
	list := make([]kv.StatusAnswer, len(answers))
	for i, a := range answers {
		list[i] = kv.StatusAnswer{Node: a.Status.Node, Status: a.Status, Err: a.Err}
	}
	return list
}
