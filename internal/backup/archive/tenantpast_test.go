package archive

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
)

// An undo must not take other keys for those of a revision that the journals lack.
func TestTenantPastWithAGap(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		h.put(a, "3", 0)
		h.mark()
		a.isDown.Store(true)
		h.put(a, "4", 0)
		h.delete(a, "old")
		h.put(a, "6", 0)
		h.compact(a)
		a.isDown.Store(false)
		h.mark()
		h.put(a, "7", 0)
		elapse(hostEvery)
		past := must(FindPast(h.t.Context(), h.dir)).OfTenant("a", a.id)

		for at, want := range map[kv.Revision]string{
			3: "[3 old]", 4: "in a gap", 5: "in a gap", 6: "[3 4 6]", 7: "[3 4 6 7]",
			8: "no journal has revision 8",
		} {
			if got := h.keysAt(past, at); !strings.Contains(got, want) {
				h.t.Errorf("at revision %d: %s, want %s", at, got, want)
			}
		}

		var got []string
		must(0, past.Changes(h.t.Context(), 3, func(e *kv.Event) error {
			got = append(got, string(e.KV.Key))
			return nil
		}, func(after, until kv.Revision) {
			got = append(got, fmt.Sprintf("gap from %d to %d", after, until))
		}))
		if want := []string{"3", "gap from 3 to 6", "7"}; !slices.Equal(got, want) {
			h.t.Errorf("the changes are %q, want %q", got, want)
		}
	})
}

// keysAt returns the keys at a revision, or the error.
func (h *host) keysAt(past TenantPast, at kv.Revision) string {
	var file bytes.Buffer
	if _, err := past.Write(h.t.Context(), &file, at, h.dir); err != nil {
		return err.Error()
	}
	var keys []string
	must(backup.Read("file", &file, backup.Sink{Key: func(k *kv.KeyValue) error {
		keys = append(keys, string(k.Key))
		return nil
	}}))
	return fmt.Sprint(keys)
}
