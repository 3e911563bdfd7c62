package etcdtest_test

import (
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/etcdtest"
)

// TestThePageHasEveryDifference compares docs/reference/etcd.md with the table.
func TestThePageHasEveryDifference(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/etcd.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range etcdtest.Differences {
		if !strings.Contains(string(page), d.Why) {
			t.Errorf("docs/reference/etcd.md does not say: %s", d.Why)
		}
	}
}
