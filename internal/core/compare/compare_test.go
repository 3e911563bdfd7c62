package compare

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// digests returns those of all parts from p on.
func digests(t *testing.T, p Part, pairs map[string]string) (all []Digest) {
	t.Helper()
	e := memory.New()
	for key, value := range pairs {
		b := e.NewBatch()
		if err := errors.Join(b.Set([]byte(key), []byte(value)), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	for len(all) == 0 || p.From != "" {
		d, _, err := p.Digest(e)
		if err != nil {
			t.Fatal(err)
		}
		all, p.From = append(all, d), d.Next
	}
	return all
}

func TestDigestCoversWhatClientsSee(t *testing.T) {
	const shard, tombstone = kv.FirstTenant, "\x01"
	version := func(key string, rev kv.Revision) []byte {
		return keyspace.ToTenant(nil, shard, keyspace.VersionKey(nil, []byte(key), rev))
	}
	base := map[string]string{string(version("a", 7)): "new", string(version("a", 4)): "old"}
	for name, c := range map[string]struct {
		key    []byte
		value  string
		counts bool
	}{
		"value":               {version("a", 7), "odd", true},
		"value at the floor":  {version("a", 4), "odd", true},
		"deletion":            {version("b", 6), tombstone, true},
		"history":             {keyspace.HistoryKey(nil, shard, 7, 0), "a", true},
		"lease":               {keyspace.LeaseRecordKey(nil, shard, 9), "odd", true},
		"key of a lease":      {keyspace.LeaseIndexKey(nil, shard, 9, []byte("a")), "", true},
		"users":               {keyspace.MetaKey(nil, shard, keyspace.KindRecord, 1), "odd", true},
		"unswept version":     {version("a", 3), "older", false},
		"unswept deletion":    {version("b", 4), tombstone, false},
		"unswept history":     {keyspace.HistoryKey(nil, shard, 4, 0), "a", false},
		"key of other tenant": {keyspace.VersionKey(nil, []byte("a"), 7), "odd", false},
	} {
		changed := maps.Clone(base)
		changed[string(c.key)] = c.value
		for _, bytes := range []int{1, PartBytes} {
			p := Part{Shard: shard, Floor: 5, Bytes: bytes}
			if slices.Equal(digests(t, p, base), digests(t, p, changed)) == c.counts {
				t.Errorf("%s, in parts of %d: should count: %v", name, bytes, c.counts)
			}
		}
		p := Part{Shard: shard, Floor: 5, Bytes: 1, From: string(c.key)}
		if !c.counts && !slices.Equal(digests(t, p, base), digests(t, p, changed)) {
			t.Errorf("%s counts if a part begins with it", name)
		}
	}
	// Other releases must get the same.
	got := digests(t, Part{Shard: shard, Floor: 5, Bytes: PartBytes}, base)
	if got[0].Hash != 0x144c907c {
		t.Errorf("the hash has changed to %#x", got[0].Hash)
	}
}

// Each word is a try, with a character for each replica: a digest (upper case for a learner), or
// - for silent, ? for refused, ! for quarantined.
func TestJudge(t *testing.T) {
	for tries, want := range map[string]string{
		"aaa":                      "end",
		"aab":                      "",
		"aab aaa":                  "end",
		"aab aba":                  "",
		"aab aab":                  "differs 3",
		"baa baa":                  "differs 1",
		"aaaB aaaB":                "differs 4",
		"aaabc aaabc":              "differs 4 differs 5",
		"aab-- aab--":              "",
		"aa-":                      "end missed [3]",
		"aa?":                      "",
		"aa? aa? aa? aa?":          "end missed [3]",
		"a-- a--":                  "",
		"aA":                       "end",
		"aB aB":                    "end disputed [1 2]",
		"abA abA":                  "end disputed [1 2 3]",
		"abc abc":                  "end disputed [1 2 3]",
		"ab! ab!":                  "end disputed [1 2]",
		"ab- ab-":                  "",
		strings.Repeat("ab- ", 11): "end missed [3] disputed [1 2]",
	} {
		var r Round
		var got []string
		for try := range strings.FieldsSeq(tries) {
			step, differ := r.Judge(answersOf(try))
			for _, a := range differ {
				got = append(got, fmt.Sprintf("differs %d", a.Replica))
			}
			if step == End {
				got = append(got, "end")
			}
		}
		if r.Missed != nil {
			got = append(got, fmt.Sprintf("missed %d", r.Missed))
		}
		if r.Disputed != nil {
			got = append(got, fmt.Sprintf("disputed %d", r.Disputed))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %q", tries, got, want)
		}
	}
}

func answersOf(try string) (answers []Answer) {
	for i, c := range strings.ToLower(try) {
		a := Answer{Node: kv.NodeID(i + 1), Replica: kv.ReplicaID(i + 1)}
		state, ok := map[rune]State{'-': Silent, '?': Refused, '!': Quarantined}[c]
		if a.State, a.Learner = state, byte(c) != try[i]; !ok {
			a.State, a.Digest.Hash = Hashed, uint32(c)
		}
		answers = append(answers, a)
	}
	return answers
}

func TestRoundLeavesNewHistoryToTheNext(t *testing.T) {
	at := func(rev kv.Revision) string { return string(keyspace.HistoryKey(nil, 1, rev, 0)) }
	leases := string(keyspace.LeaseIndexSpans(1).Start)
	for next, want := range map[string]string{at(100): at(100), at(101): leases} {
		r, answer := Round{Revision: 100}, Answer{State: Hashed, Digest: Digest{Next: next}}
		if step, _ := r.Judge([]Answer{answer, answer}); step != Continue || r.Position != want {
			t.Errorf("after %x it goes on at %x, want %x", next, r.Position, want)
		}
	}
}
