package follow

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestOldSourceIsObserved(t *testing.T) {
	for data, want := range map[string]bool{
		`{"source":["a"],"fence":7,"last":2}`:               true, // promoted by 0.3.0
		`{"source":["a"],"fence":7,"last":2,"left":"gone"}`: false,
		`{"lifted":[7]}`: false,
	} {
		s := new(Store)
		s.known.Store(&record{Epoch: 2})
		r, err := s.learn(wire.ModeState{Epoch: 1, Data: []byte(data)})
		if err != nil || r.observes() != want {
			t.Errorf("%s gives %+v, %v", data, r, err)
		}
	}
}
