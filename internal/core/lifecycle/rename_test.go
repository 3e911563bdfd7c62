package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestRenameCheck(t *testing.T) {
	id := member.Identity{Cluster: 7, Node: 1, Role: wire.RoleFounder}
	members := []wire.Node{{ID: 1, Name: "a", Peer: "a:1"}, {ID: 2, Name: "b", Peer: "b:1"}}
	original, stranger := &wire.Hello{Cluster: 7, Node: members[0]}, &wire.Hello{Cluster: 8}
	for name, c := range map[string]struct {
		to, peer       string
		members        int
		atOld, atOther *wire.Hello
		want           string
	}{
		"free name":         {"z", "a:1", 2, nil, nil, "<nil>"},
		"taken name":        {"b", "a:1", 2, nil, nil, "another member"},
		"new address too":   {"z", "z:1", 2, nil, nil, "change one in each start"},
		"original runs":     {"z", "z:1", 1, original, nil, "runs at a:1"},
		"address is reused": {"z", "z:1", 1, stranger, nil, "<nil>"},
		"another cluster":   {"z", "a:1", 2, nil, stranger, "b:1 belongs to another cluster"},
	} {
		r := Rename{From: "a", To: c.to, Peer: c.peer, Others: []string{"b:1"}}
		err := r.Check(id, members[:c.members], func([]string) []*wire.Hello {
			return []*wire.Hello{c.atOld, c.atOther}
		})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
