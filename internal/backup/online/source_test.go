package online

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// A restore brings no long key into a tenant, unless a tenant has had that key already.
func TestLongKeyInFile(t *testing.T) {
	for _, length := range []int{kv.ShortKeyBytes, kv.ShortKeyBytes + 1} {
		table := versions.NewTable(versions.Temp{Dir: t.TempDir()}, 2)
		defer table.Close()
		if err := table.Add(&kv.KeyValue{Key: make([]byte, length), ModRevision: 2}); err != nil {
			t.Fatal(err)
		}
		for _, isOfTenant := range []bool{false, true} {
			var want error
			if length > kv.ShortKeyBytes && !isOfTenant {
				want = kv.ErrInvalid
			}
			src := Source{keys: table}
			if err := src.checkKeys(t.Context(), isOfTenant); !errors.Is(err, want) {
				t.Errorf("a key of %d bytes, of a tenant %v: %v", length, isOfTenant, err)
			}
		}
	}
}
