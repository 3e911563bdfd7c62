package node

import (
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/wire"
)

// The only founder loses its directory after another node has joined.
func TestFoundedAgainStaysDown(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	c.join("n2")
	c.awaitAll()
	c.stop(0)
	if err := os.RemoveAll(c.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	if text := awaitFailure(t, c.nodes[0]); !strings.Contains(text, "began the cluster anew") {
		t.Errorf("it ends with %q", text)
	}
	c.stop(0)
	var err error
	c.nodes[0], err = Start(c.configs[0])
	if err == nil || !strings.Contains(err.Error(), foundedAgainProblem) {
		t.Errorf("the next start: %v", err)
	}
}

// A founder that other machines can reach serves only if no unknown member connects.
func TestReachableFounderAwaitsFormerMembers(t *testing.T) {
	t.Parallel()
	c := &testCluster{t: t}
	start := func() *Node {
		return c.startBeside(Config{
			Name: "n1", Dir: t.TempDir(), Listen: "127.0.0.1:0",
			Cluster: Cluster{Shards: 1, Reachable: true},
		})
	}
	again := start()
	again.mapKeeper.checkPeer(wire.Node{ID: 2, Name: "n2", Peer: freeAddr(t), Incarnation: 1})
	awaitFailure(t, again)
	if err := becomeReady(t.Context(), start()); err != nil {
		t.Fatal(err)
	}
	if again.threads.get() != nil {
		t.Error("the node that has met a former member has begun to serve")
	}
}
