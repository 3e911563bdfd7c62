package cli

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miruvor/miruvor/internal/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvfake"
)

// scriptedSplits answers requests for a split with one error after the other, and then with the
// last one.
type scriptedSplits struct {
	*kvfake.Store
	asked   atomic.Int64
	answers []error
}

// SplitShard implements kv.NodeAdmin.
func (s *scriptedSplits) SplitShard(context.Context, []byte) (kv.ShardID, error) {
	return 7, s.answers[min(int(s.asked.Add(1)), len(s.answers))-1]
}

func TestSplitWaits(t *testing.T) {
	t.Parallel()
	busy := kv.Because(kv.ErrConflict, "shard 1 is being merged; try again later")
	slow := kv.Because(kv.ErrTimeout, "the shard is not split yet")
	for name, test := range map[string]struct {
		wait    string
		answers []error
		code    int
		text    string
	}{
		"only if asked to": {"false", []error{slow, nil}, 1, "again with --wait"},
		"longer than the timeout": {
			"true", []error{busy, slow, slow, slow, slow, slow, slow, nil}, 0, "shard 7 begins at",
		},
		"after an unknown outcome": {"true", []error{kv.ErrUncertain, nil}, 0, "shard 7"},
		"not without answers":      {"true", []error{kv.ErrUncertain}, 1, "nobody tells"},
		"not after a refusal":      {"true", []error{busy, kv.Invalid("too many")}, 1, "too many"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := &scriptedSplits{Store: kvfake.New(), answers: test.answers}
			server := httptest.NewServer(
				httpapi.New(store, httpapi.Options{Maintainer: store, Nodes: store}))
			defer server.Close()
			code, out, errs := inProcess(t.Context(), "shard", "split", "m", "--wait="+test.wait,
				"--timeout", "1s", "--endpoints", server.Listener.Addr().String())
			if code != test.code || !strings.Contains(out+errs, test.text) {
				t.Errorf("exit code %d: %s%s", code, out, errs)
			}
		})
	}
}
