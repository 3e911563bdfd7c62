package node

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// changeValue replaces the first version of a key in one engine.
func (c *testCluster) changeValue(i int, key string, rev kv.Revision, value string) {
	c.t.Helper()
	b, v := c.nodes[i].engine.NewBatch(), keyspace.Version{Create: rev, Count: 1}
	stored := keyspace.VersionKey(nil, []byte(key), rev)
	err := b.SetJoined(stored, keyspace.AppendVersion(nil, v), []byte(value))
	if err := errors.Join(err, b.Commit()); err != nil {
		c.t.Fatal(err)
	}
}

// problems compares now.
func (c *testCluster) problems() string {
	c.t.Helper()
	result, err := c.nodes[0].Compare(c.t.Context(), func(int, int) {})
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.Join(result.Problems, "; ")
}

func (c *testCluster) awaitThat(what string, holds func() bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	if !poll(ctx, pollPause, holds) {
		c.t.Fatalf("waited in vain for %s", what)
	}
}

func TestCompareRebuildsOrRaisesAlarm(t *testing.T) {
	virtual.Test(t, testCompareRebuildsOrRaisesAlarm)
}

func testCompareRebuildsOrRaisesAlarm(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	rev := c.put(0, "a", "right")
	c.awaitApplied()
	c.changeValue(2, "a", rev, "wrong")
	if got := c.problems(); !strings.Contains(got, "n3 differs from the majority in shard 1") {
		t.Errorf("problems: %q", got)
	}
	c.awaitThat("the rebuild", func() bool {
		st := c.status(2)
		return st.Storage.SetAside.Replicas == 1 && len(st.Shards) == 2 &&
			!st.Shards[1].Joining && c.problems() == ""
	})
	files, _ := filepath.Glob(filepath.Join(c.status(2).Storage.SetAside.Folder, "*"))
	if text := gunzip(t, files[0]); !strings.Contains(text, `{"key":"a","value":"wrong",`) {
		t.Errorf("set aside: %s", text)
	}

	c.changeValue(1, "a", rev, "one")
	c.changeValue(2, "a", rev, "another")
	if got := c.problems(); !strings.Contains(got, "without a majority") {
		t.Errorf("problems: %q", got)
	}
	c.awaitThat("the alarm and the finding", func() bool {
		return slices.Contains(c.status(0).Alarms, kv.Alarm{Node: 2, Kind: kv.AlarmCorrupt}) &&
			c.nodes[0].Findings().Has(3, health.ReplicasDisagree)
	})
}

// The replicas agree again only after all nodes have restarted. The alarms of their dispute end,
// and one that an operator has raised since then stays.
func TestMendedAlarmEndsAfterRestart(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testMendedAlarmEnds)
}

func testMendedAlarmEnds(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	rev := c.put(0, "a", "right")
	c.awaitApplied()
	c.stop(2)
	c.changeValue(1, "a", rev, "wrong")
	c.awaitThat("the alarms", func() bool { return len(c.nodes[0].alarms()) == 2 })
	sleep(t.Context(), 5*time.Second) // in virtual time, for each node to take note
	c.changeValue(1, "a", rev, "right")
	c.stop(1)
	c.stop(0)
	for i := range 3 {
		c.start(i)
	}
	c.awaitAll()
	c.awaitThat("the end of the alarms", func() bool { return len(c.nodes[0].alarms()) == 0 })

	sleep(t.Context(), 5*time.Second) // in virtual time, for each node to take note
	byHand := kv.Alarm{Node: 2, Kind: kv.AlarmCorrupt}
	if _, err := c.nodes[0].RaiseAlarm(t.Context(), byHand); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		c.stop(i)
		c.start(i)
	}
	sleep(t.Context(), 20*time.Second)
	if got := c.nodes[0].alarms(); !slices.Equal(got, []kv.Alarm{byHand}) {
		t.Errorf("the alarms are %v, and not the operator's", got)
	}
}

// With etcd's InitialCorruptCheck, a node that is ready never serves the changed value.
func TestCompareAtStart(t *testing.T) { virtual.Test(t, testCompareAtStart) }

func testCompareAtStart(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityOS, CompareAtStart: true})
	c.awaitAll()
	rev := c.put(0, "a", "right")
	c.awaitApplied()
	c.changeValue(2, "a", rev, "wrong")
	c.stop(2)
	c.start(2)
	c.awaitReady(2)
	c.await("a local read", func() error {
		local := kv.RangeRequest{Range: kv.PointRange([]byte("a")), Serializable: true}
		got, err := c.nodes[2].Range(t.Context(), local)
		if err == nil && string(got.KVs[0].Value) != "right" {
			t.Errorf("it serves %q", got.KVs[0].Value)
		}
		return err
	})
}

func gunzip(t *testing.T, path string) string {
	t.Helper()
	data, _ := os.ReadFile(path)
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestCompareFindsDamagedFileOfSingleNode(t *testing.T) {
	virtual.Test(t, testCompareFindsDamagedFileOfSingleNode)
}

func testCompareFindsDamagedFileOfSingleNode(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	c.put(0, "a", strings.Repeat("cold", 1000))
	if err := errors.Join(c.nodes[0].engine.Flush(), c.nodes[0].engine.ReclaimAll()); err != nil {
		t.Fatal(err)
	}
	if got := c.problems(); got != "" {
		t.Fatalf("problems: %q", got)
	}
	files, err := c.nodes[0].engine.(engine.FileLister).Files()
	if err != nil {
		t.Fatal(err)
	}
	// No read of the engine gets to these bytes, so the node goes on.
	path := files[len(files)-1].Path
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.WriteString("rot")
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	if got := c.problems(); !strings.Contains(got, filepath.Base(path)) {
		t.Errorf("problems: %q", got)
	}
	c.awaitThat("the finding", func() bool {
		return c.nodes[0].Findings().Has(1, health.FileDamaged)
	})
}

func TestCompareFindsWhatTheNextStartLacks(t *testing.T) {
	virtual.Test(t, testCompareFindsWhatTheNextStartLacks)
}

func testCompareFindsWhatTheNextStartLacks(t *testing.T) {
	for _, pattern := range []string{"log/*.log", "engine/MANIFEST-*"} {
		c := newTestCluster(t, 1, 1, DurabilityOS)
		c.awaitAll()
		files, _ := filepath.Glob(filepath.Join(c.configs[0].Dir, pattern))
		last := files[len(files)-1]
		if err := os.Rename(last, last+".gone"); err != nil {
			t.Fatal(err)
		}
		if got := c.problems(); !strings.Contains(got, filepath.Base(last)) {
			t.Errorf("problems without %s: %q", last, got)
		}
		if err := os.Rename(last+".gone", last); err != nil {
			t.Fatal(err)
		}
	}
}
