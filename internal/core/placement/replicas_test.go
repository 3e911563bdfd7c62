package placement

import (
	"errors"
	"testing"
)

// The number of copies is the map's, until all nodes are set to another. A setting of 0 is a
// node that is down.
func TestNumberOfReplicas(t *testing.T) {
	for _, c := range []struct {
		stored   int
		settings []int
		want     int
	}{
		{5, []int{5, 3, 3}, 5},
		{5, []int{3, 3, 5}, 5},
		{5, []int{0, 3, 3}, 5},
		{3, []int{5, 5, 5}, 5},
		{0, []int{5, 3, 3}, 5},
		{0, []int{0, 5, 5}, 0},
	} {
		w := newWorld(t, 3, 1)
		w.m.System.Replicas = c.stored
		answers := w.reports()
		for i, setting := range c.settings {
			if answers[i].Status.Replicas = setting; setting == 0 {
				answers[i].Err = errors.New("down")
			}
		}
		next, ok := w.m.AdoptReplicas(NewReports(answers))
		if ok != (c.want != c.stored) || ok && next.System.Replicas != c.want {
			t.Errorf("%+v: %d, %v", c, next.System.Replicas, ok)
		}
	}
}
