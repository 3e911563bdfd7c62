package etcdtest_test

import (
	"flag"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/testing/etcdtest"
	"github.com/miruvor/miruvor/internal/testing/etcdtest/cluster"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestMain(m *testing.M) {
	suite.Tune()
	m.Run()
}

var (
	only     = flag.String("only", "", "replay only scripts with this in their name")
	patience = flag.Duration("patience", time.Minute, "how long what a watch tells may take")
)

// TestConformance sends Miruvor the requests recorded with etcd, and compares the
// responses.
func TestConformance(t *testing.T) {
	t.Parallel()
	edges, err := etcdtest.Edges()
	if err != nil {
		t.Fatal(err)
	}
	walks, err := etcdtest.Walks()
	if err != nil {
		t.Fatal(err)
	}
	if !suite.Long() {
		walks = walks[:min(2, len(walks))]
	}
	for i, test := range []struct {
		name   string
		splits [][]byte
	}{
		{"one_shard", nil},
		{"eight_shards", etcdtest.Splits()},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			for j, s := range slices.Concat(edges, walks) {
				if !strings.Contains(s.Name, *only) || testing.Short() && j%2 != i {
					continue
				}
				name := strings.TrimPrefix(s.Name, "testdata/")
				t.Run(strings.TrimSuffix(name, path.Ext(name)), func(t *testing.T) {
					t.Parallel()
					replay(t, test.splits, s)
				})
			}
		})
	}
}

// replay runs the script on a server of its own. A script of edges continues after a
// mismatch: its steps share a theme, but hardly depend on each other.
func replay(t *testing.T, splits [][]byte, s *etcdtest.Script) {
	c, err := cluster.Start(t.Context(), 1, splits, policyOf(t, s))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}()
	replayOn(t, c.Conn, s)
}

func replayOn(t *testing.T, conn *grpc.ClientConn, s *etcdtest.Script) {
	r := &etcdtest.Runner{
		Conn: conn, Patience: *patience, Thorough: strings.Contains(s.Name, "/edges/"),
	}
	found, err := r.Replay(t.Context(), s)
	if err != nil {
		t.Error(err)
	}
	for _, m := range etcdtest.Unmeant(s, found) {
		t.Error(m)
	}
}

// policyOf returns how users sign in at the server that a script needs. Passwords are cheap:
// under the race detector each one of the usual cost takes seconds.
func policyOf(t *testing.T, s *etcdtest.Script) auth.Policy {
	signing, err := s.Signing()
	if err != nil {
		t.Fatal(err)
	}
	if signing.Algorithm == "" {
		return auth.Policy{BcryptCost: auth.BcryptCostMin}
	}
	tokens, err := auth.NewJWT(signing.Algorithm, signing.Private, signing.Public)
	if err != nil {
		t.Fatal(err)
	}
	return auth.Policy{JWT: tokens, BcryptCost: auth.BcryptCostMin}
}

// TestDifferencesAreShown: each difference names an existing script.
func TestDifferencesAreShown(t *testing.T) {
	edges, err := etcdtest.Edges()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range etcdtest.Differences {
		shown := slices.ContainsFunc(edges, func(s *etcdtest.Script) bool {
			return path.Base(s.Name) == d.Script+".txt"
		})
		if !shown && len(d.Requests) > 0 {
			t.Errorf("there is no script %q", d.Script)
		}
		if d.Why == "" {
			t.Errorf("%s, %q: why?", d.Script, d.Requests)
		}
	}
}
