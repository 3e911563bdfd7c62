package etcdimport

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// A page of a file ends by its size, long before it has its number of keys.
func TestPageOfLargeValues(t *testing.T) {
	table := versions.NewTable(versions.Temp{Dir: t.TempDir()}, 2)
	defer table.Close()
	for i := range byte(8) {
		k := kv.KeyValue{Key: []byte{'a' + i}, Value: make([]byte, pageBytesGoal/2)}
		if err := table.Add(&k); err != nil {
			t.Fatal(err)
		}
	}
	file := File{keys: table}
	page, err := file.read(t.Context(), kv.RangeRequest{Limit: pageKeysFirst})
	if err != nil || len(page.KVs) != 2 || !page.More {
		t.Errorf("the page has %d keys, and more is %v: %v", len(page.KVs), page.More, err)
	}
}
