package inspect

import (
	"context"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

type onePage struct {
	Cluster
	versions []wire.Version
}

func (p onePage) ListVersions(context.Context, wire.ListVersions) (*wire.VersionPage, error) {
	return &wire.VersionPage{Versions: p.versions}, nil
}

func TestScanHidesForgottenPrefixes(t *testing.T) {
	page := onePage{versions: []wire.Version{
		{Key: []byte("gone"), Revision: 5, Deleted: true},
		{Key: []byte("gone"), Revision: 2},
		{Key: []byte("last"), Revision: 6, Deleted: true},
		{Key: []byte("last"), Revision: 2},
		{Key: []byte("live"), Revision: 3},
		{Key: []byte("live"), Revision: 2},
		{Key: []byte("p/1"), Revision: 8, Deleted: true},
		{Key: []byte("p/1"), Revision: 2},
		{Key: []byte("reused"), Revision: 7},
		{Key: []byte("reused"), Revision: 5, Deleted: true},
		{Key: []byte("reused"), Revision: 2},
	}}
	j, got := job{Inspector: &Inspector{Cluster: page}, readable: auth.Readable{
		Parts:   kv.RangeSet{{}},
		Retired: placement.Retired{{Floor: 6}, {Prefix: []byte("p/"), Floor: 8}},
	}}, []string{}
	err := j.scan(t.Context(), &wire.ListVersions{}, func(versions []wire.Version) error {
		for _, v := range versions {
			got = append(got, fmt.Sprintf("%s@%d", v.Key, v.Revision))
		}
		return nil
	})
	if err != nil || fmt.Sprint(got) != "[live@3 reused@7]" || j.floor != 6 {
		t.Errorf("got %v with the floor %d, %v", got, j.floor, err)
	}
}
