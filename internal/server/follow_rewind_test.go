package server_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// A tenant may be restored every night. Its files must be of a kind of which new ones replace old.
func TestRewindUsesUpNoLimitOfTheStandby(t *testing.T) {
	virtual.Test(t, testRewindUsesUpNoLimitOfTheStandby)
}

func testRewindUsesUpNoLimitOfTheStandby(t *testing.T) {
	a := newTenantHost(t, "a")
	shop := a.create("shop", kvjson.TenantChange{})
	good := shop.put("good")
	shop.put("bad")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 2)

	url := fmt.Sprintf("http://%s/v1/tenants/shop/rewind?revision=%d", a.config.Client, good)
	req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, url, nil))
	req.SetBasicAuth("root", hostPassword)
	resp := send(t, req)
	if body := must(io.ReadAll(resp.Body)); resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", resp.Status, body)
	}
	must(0, resp.Body.Close())
	b.awaitKeys("shop", "", 1)
	b.await("a file", func(st *kv.FollowStatus) bool { return len(st.Kept) > 0 })
	for _, name := range must(b.server.Status(t.Context())).Follow.Kept {
		if !strings.Contains(name, ".replaced.db") {
			t.Errorf("only the operator deletes %s", name)
		}
	}
}
