package inspect

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// Each folder is larger than the last, so each enters the report.
func TestUsageKeepsFewFolders(t *testing.T) {
	const folders = 50_000
	tree := usageTree{
		req: UsageRequest{Separator: []byte("::"), Depth: 2, Limit: 3}, open: []folder{{}},
	}
	for i := range uint32(folders) {
		key := fmt.Appendf(nil, "::a::%05d::k", i)
		tree.add(wire.Version{Key: key, Revision: 2, ValueBytes: i}, 0)
		if n := len(tree.report.Folders) + len(tree.open); n > 10 {
			t.Fatalf("%d folders are in memory", n)
		}
	}
	r, got := tree.finish(), ""
	for _, f := range r.Folders {
		got += fmt.Sprintf("%s %d, ", f.Name(), f.Keys)
	}
	if got != "::a:: 50000, ::a::49999:: 1, ::a::49998:: 1, " || r.Omitted != folders-2 {
		t.Errorf("%sand %d more", got, r.Omitted)
	}
}
