package kv

import (
	"strings"
	"testing"
)

func TestHasAllKeys(t *testing.T) {
	for ranges, want := range map[string]bool{
		"": false, "-": true, "m- -m": true, "-g g-m m-": true,
		"-m": false, "m-": false, "-g m-": false, "-m m-?": false,
	} {
		st := Status{Shards: []ShardStatus{{ID: SystemShard}}}
		for i, r := range strings.Fields(ranges) {
			r, joining := strings.CutSuffix(r, "?")
			start, end, _ := strings.Cut(r, "-")
			shard := ShardStatus{ID: ShardID(i + 1), Start: []byte(start), Joining: joining}
			if end != "" {
				shard.End = []byte(end)
			}
			st.Shards = append(st.Shards, shard)
		}
		if got := st.HasAllKeys(); got != want {
			t.Errorf("%q: %v", ranges, got)
		}
	}
}
