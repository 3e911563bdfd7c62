package process

import (
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/node"
)

func TestNeighbors(t *testing.T) {
	for list, want := range map[string]int{
		"a:1":         0,
		"a:1 b:1 c:1": 0,
		"a:1 A:2 c:1": 1,
		"127.0.0.1:1 127.0.0.2:1 [::1]:2 localhost:3 unix:///run/n5": 4,
	} {
		peers := strings.Fields(list)
		founder := node.Config{Name: peers[0], AdvertisePeer: peers[0]}
		joiner := founder
		joiner.Cluster.Join = peers
		for _, p := range peers {
			founder.Cluster.Members = append(founder.Cluster.Members, node.Member{Name: p, Peer: p})
		}
		if a, b := neighbors(&founder), neighbors(&joiner); a != want || b != want {
			t.Errorf("%s: %d as founders, %d to join, want %d", list, a, b, want)
		}
	}
}
