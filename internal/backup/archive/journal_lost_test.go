package archive

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestDamagedPartialJournal(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		h.put(a, "new", 0)
		during := h.mark()
		h.stop()
		h.start()
		after := h.mark()
		elapse(hostEvery)
		other, partial := h.journals()[0], h.journals()[1]
		for _, size := range []int64{must(os.Stat(partial)).Size() - 1, 9} {
			must(0, os.Truncate(partial, size))
			h.want(during, "a: new old b: old (users earlier) (damage)")
			h.want(after, "a: new old b: old (damage)")
		}
		past := must(FindPast(h.t.Context(), h.dir))
		past.Until = after
		must(0, os.Rename(partial, partial+".away"))
		if _, err := past.Write(h.t.Context(), io.Discard, 1, h.dir); err == nil {
			h.t.Error("a file that does not arrive counts as damaged")
		}
		must(0, errors.Join(os.Rename(partial+".away", partial), os.Remove(other)))
		if _, err := past.Write(h.t.Context(), io.Discard, 1, h.dir); err == nil {
			h.t.Error("the only journal is left out")
		}
	})
}

func TestClaimThatNoJournalHas(t *testing.T) {
	withHost(t, func(h *host, _, _ *shard) {
		h.stop()
		h.put(h, "p/1", 0)
		before := h.mark()
		h.unlisted = h.claim().id
		during := h.mark()
		h.retire()
		h.start()
		deleted := h.mark()
		h.put(h, "p/2", 0)
		after := h.mark()
		h.add(auth.Tenant{Name: "p"})
		h.put(h, "last", 0)
		elapse(hostEvery)
		h.want(before, "p/1 a: old b: old (users earlier)")
		h.want(during, "a: old b: old (p lost) (users earlier)")
		h.want(deleted, "a: old b: old")

		for _, name := range h.journals() {
			must(0, os.Remove(name))
		}
		const rest = "a: old b: old (a earlier) (b earlier) (p lost)"
		h.want(during, rest+" ("+placement.RecoveredName(h.unlisted)+" lost) (users earlier)")
		h.want(after, "p/2 "+rest+" (users earlier)")
	})
}

func TestClaimAfterTheOnlyJournal(t *testing.T) {
	withHost(t, func(h *host, _, _ *shard) {
		h.stop()
		h.put(h, "p/1", 0)
		h.claim()
		at := h.mark()
		h.start()
		elapse(hostEvery)
		must(0, os.Remove(h.journals()[0]))
		h.want(at, "a: old b: old (a earlier) (b earlier) (p lost) (users earlier)")
	})
}

func TestClaimsThatTheMapHasForgotten(t *testing.T) {
	withHost(t, func(h *host, _, _ *shard) {
		h.stop()
		h.put(h, "1", 0)
		h.mark()
		h.put(h, "2", 0)
		h.shardMap.Store(&placement.Map{System: placement.Shard{
			Retired: placement.Retired{{Floor: 2}},
		}})
		h.mark()
		h.start()
		elapse(hostEvery)
		_, err := must(FindPast(h.t.Context(), h.dir)).Write(h.t.Context(), io.Discard, 2, h.dir)
		if !errors.Is(err, kv.ErrInvalid) {
			h.t.Errorf("got %v", err)
		}
	})
}
