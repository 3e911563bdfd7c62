package server_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func (c *cluster) addRoot(name string) {
	var user kvjson.User
	text := fmt.Appendf(nil, `{"name":%q,"roles":["root"],"password":%q}`, name, hostPassword)
	if err := json.Unmarshal(text, &user); err != nil {
		c.t.Fatal(err)
	}
	must(c.PutUser(c.t.Context(), user))
}

func TestSourceLosesOnlyUsers(t *testing.T) {
	for name, added := range map[string][]string{"lower revision": nil, "same revision": {"bob"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, backup := newCluster(t, "a").start(), t.TempDir()
			a.put("x")
			a.stop()
			if err := os.CopyFS(backup, os.DirFS(a.config.Dir)); err != nil {
				t.Fatal(err)
			}
			a.start().addRoot("eve")
			b, address := newCluster(t, "b").follows(a).start(), a.config.Client
			a.stop()
			a.config.Dir, a.config.Client = backup, "127.0.0.1:0" // where b does not see it
			a.start()
			for _, user := range added {
				a.addRoot(user)
			}
			a.stop()
			a.config.Client = address
			a.start()
			b.awaitStartOver("the earlier users are in")
			b.promote(follow.Request{})
			if got := must(b.Users(t.Context())); len(got) != len(added) ||
				len(got) > 0 && got[0].Name != added[0] {
				t.Errorf("it has the users %v", got)
			}
			file := must(os.ReadFile(filepath.Join(b.config.Dir, "before-start-over-2.db")))
			saved := must(etcdfile.Read("saved", bytes.NewReader(file), etcdfile.Sink{}))
			must(saved.Tables.User("eve"))
		})
	}
}
