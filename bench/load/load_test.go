package load

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestKeysAreSpreadAndAscending(t *testing.T) {
	keys := NewKeys(10_000)
	if !slices.IsSortedFunc(keys, bytes.Compare) {
		t.Error("keys don't ascend")
	}
	for _, shards := range []int{1, 2, 3, 8, 64} {
		counts := make([]int, shards)
		points := SplitPoints(shards)
		for i, key := range keys {
			if i > 0 && bytes.Equal(key, keys[i-1]) {
				t.Fatalf("%q twice", key)
			}
			shard, found := slices.BinarySearch(points, string(key))
			if found {
				shard++
			}
			counts[shard]++
		}
		even := len(keys) / shards
		for shard, n := range counts {
			if n < even/2 || n > even*3/2 {
				t.Errorf("%d of %d shards: %d keys, %d were even", shard, shards, n, even)
			}
		}
	}
}

func TestWatchedKeysAreAboveThePopulation(t *testing.T) {
	if slices.ContainsFunc(NewKeys(100_000), func(key []byte) bool {
		return bytes.Compare(key, watchedKey) >= 0
	}) {
		t.Error("a range of the population may meet watched keys")
	}
	c, r := seededSource(testShape(), 1), Request{}
	for range 1000 {
		nextWatchedPut(c, &r)
		if bytes.Compare(r.Key, watchedKey) < 0 || bytes.Compare(r.Key, watchedEnd) >= 0 {
			t.Fatalf("%q is not watched", r.Key)
		}
	}
}

func TestRunsAskForOtherKeys(t *testing.T) {
	shape := testShape()
	asked := func() (keys [][]byte) {
		c := newSources(shape, 1)[0]
		for range 20 {
			keys = append(keys, c.key())
		}
		return keys
	}
	if slices.EqualFunc(asked(), asked(), bytes.Equal) {
		t.Error("a client asks for the same keys in two runs")
	}
}

func testShape() *Shape {
	return &Shape{Keys: NewKeys(1000), ValueBytes: 100, Clients: 16, RangeKeys: 50, Watchers: 30}
}

func TestWrongAnswersAreRefused(t *testing.T) {
	get := Request{Kind: Get, Key: []byte("k"), Want: 1}
	right := Answer{Revision: 7, Keys: 1, FirstKey: []byte("k")}
	if err := get.check(&right); err != nil {
		t.Fatal(err)
	}
	txn := Request{Kind: Txn, Key: []byte("k")}
	if err := txn.check(&Answer{Revision: 7, Succeeded: true}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		request Request
		answer  Answer
	}{
		"no revision":   {get, Answer{Keys: 1, FirstKey: []byte("k")}},
		"nothing found": {get, Answer{Revision: 7}},
		"too much":      {get, Answer{Revision: 7, Keys: 2, FirstKey: []byte("k")}},
		"another key":   {get, Answer{Revision: 7, Keys: 1, FirstKey: []byte("l")}},
		"failed txn":    {txn, Answer{Revision: 7}},
		"put with keys": {Request{Kind: Put}, Answer{Revision: 7, Keys: 1}},
	} {
		if c.request.check(&c.answer) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestWatchersGetEachEventOnce(t *testing.T) {
	f := &fanout{seen: make([]int64, 2)}
	for _, step := range []struct {
		watcher  int
		revision int64
		fails    bool
	}{{0, 7, false}, {0, 7, true}, {1, 6, true}, {1, 8, true}, {1, 7, false}} {
		d := delivery{watcher: step.watcher}
		d.response.Events = []*clientv3.Event{{Kv: &mvccpb.KeyValue{ModRevision: step.revision}}}
		if err := f.check(&d, 7); (err != nil) != step.fails {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

func TestFixedRate(t *testing.T) {
	if w, err := Find(testShape(), "put@200"); w.Rate != 200 || w.Title != "put, 200 a second" {
		t.Errorf("%+v, %v", w, err)
	}
	for _, row := range []string{"put@", "put@0", "put@2k", "scan@5"} {
		if _, err := Find(testShape(), row); err == nil {
			t.Errorf("%s is accepted", row)
		}
	}
}

func TestWorkloadsHaveNames(t *testing.T) {
	seen := map[string]bool{}
	for _, w := range Workloads(testShape()) {
		if seen[w.Name] || w.Title == "" || w.Clients < 1 {
			t.Errorf("workload %+v", w)
		}
		seen[w.Name] = true
	}
	want := []string{"get", "hot", "mixed", "put", "put1", "range", "sget", "txn", "watch"}
	for _, name := range want {
		if !seen[name] {
			t.Errorf("no workload %s", name)
		}
	}
}

func TestMixedIsOneInTenPuts(t *testing.T) {
	c, r, puts := seededSource(testShape(), 3), Request{}, 0
	for range 10_000 {
		if nextMixed(c, &r); r.Kind == Put {
			puts++
		}
	}
	if puts < 900 || puts > 1100 {
		t.Errorf("%d puts of 10000", puts)
	}
}

func ExampleSplitPoints() {
	fmt.Println(SplitPoints(4))
	// Output: [4000 8000 c000]
}
