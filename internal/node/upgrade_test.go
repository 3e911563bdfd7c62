package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// In testdata/upgrade are directories of killed nodes, by the commit whose program wrote them.
// 26596b8, 9c5eeddf, 0636f3cd and b6e417a3 are the releases 0.1.0 to 0.4.0. In 09306c7 the engine
// had a log of its own (docs/decisions/0013), node.json had no checksum, and one shard asked an
// oracle for revisions (0014).
//
// Each node was n1, with one shard or with three split at h and p. All were given the same, over
// HTTP: `ready` put, key0 to key4 in turn put twelve times, `zebra` put, key3 deleted at revision
// 16, `mortal` put on a lease, compacted at 5, and key1 put at revision 18. In merged.tar.gz,
// `miruvor shard merge p --wait` came last. The other nodes of 0636f3cd got a tenant, with a key1
// of its own. Package server has directories with users, tenants and standbys.
const (
	upgradeLast = kv.Revision(18)
	upgradeHeld = "key0=value10@12 key1=last@18 key2=value12@14 key4=value9@11 mortal=yes@17 " +
		"ready=yes@2 zebra=stripes@15"
	upgradeHeldAt15 = "key0=value10@12 key1=value11@13 key2=value12@14 key3=value8@10 " +
		"key4=value9@11 ready=yes@2 zebra=stripes@15"
)

func TestOpensOldDirectories(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/upgrade/*/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatal(archives, err)
	}
	for _, archive := range archives {
		commit := filepath.Base(filepath.Dir(archive))
		name := strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
		t.Run(commit+"/"+name, func(t *testing.T) {
			t.Parallel()
			var cl Cluster
			if name != "one" {
				cl = Cluster{Shards: 3, SplitAt: [][]byte{[]byte("h"), []byte("p")}}
			}
			c := planCluster(t, 1, cl, Config{Durability: DurabilityOS})
			suite.Unpack(t, archive, c.configs[0].Dir)
			held, next := upgradeHeld, upgradeLast+1
			for i := range 2 {
				c.start(0)
				c.awaitReady(0)
				c.wantHeld(0, held)
				c.wantHeld(15, upgradeHeldAt15)
				if commit == "0636f3cd" && name != "merged" {
					c.wantOldTenant()
				}
				_, err := c.nodes[0].Range(t.Context(), kv.RangeRequest{Revision: 4})
				if !errors.Is(err, kv.ErrCompacted) {
					t.Errorf("below the compaction: %v", err)
				}
				got := c.put(0, fmt.Sprint("zz", i), "new")
				// One shard leaves no gaps from now on.
				if got < next || name == "one" && got > next {
					t.Errorf("the next revision is %v, want %v", got, next)
				}
				held, next = fmt.Sprintf("%s zz%d=new@%d", held, i, got), got+1
				if shards := len(c.nodes[0].shards.Map().Shards); name == "merged" && shards != 2 {
					t.Errorf("after the merge there are %d shards", shards)
				}
				c.checkStopped()
				if got := c.format(0); got != feature.FormatMin {
					t.Errorf("the directory has format %d", got)
				}
			}
		})
	}
}

func (c *testCluster) wantOldTenant() {
	c.t.Helper()
	tenant, err := c.nodes[0].Tenant(c.t.Context(), kv.FirstTenant)
	if err != nil {
		c.t.Fatal(err)
	}
	resp, err := tenant.Range(c.t.Context(), kv.RangeRequest{})
	if err != nil || len(resp.KVs) != 1 || string(resp.KVs[0].Value) != "own" {
		c.t.Errorf("the tenant has %v, %v", resp.KVs, err)
	}
}

// wantHeld checks all pairs at a revision; 0 is the current one.
func (c *testCluster) wantHeld(at kv.Revision, want string) {
	c.t.Helper()
	resp, err := c.nodes[0].Range(c.t.Context(), kv.RangeRequest{Revision: at})
	if err != nil {
		c.t.Fatal(err)
	}
	var got []string
	for _, pair := range resp.KVs {
		got = append(got, fmt.Sprintf("%s=%s@%d", pair.Key, pair.Value, pair.ModRevision))
		if (pair.Lease != 0) != (string(pair.Key) == "mortal") {
			c.t.Errorf("%s is attached to lease %d", pair.Key, pair.Lease)
		}
	}
	if got := strings.Join(got, " "); got != want {
		c.t.Errorf("at %d it holds\n%s, want\n%s", at, got, want)
	}
}
