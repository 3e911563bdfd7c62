package backup_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// backupAt returns a backup of a store as of a revision, 0 for now.
func backupAt(t *testing.T, s kv.Store, at kv.Revision) ([]byte, backup.Summary) {
	t.Helper()
	var file bytes.Buffer
	sum, err := backup.Write(t.Context(), s, &file, backup.Options{Revision: at})
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes(), sum
}

// historySince returns the history up to now. The store has a later write by then.
func historySince(t *testing.T, s kv.Store, after kv.Revision) ([]byte, backup.Summary) {
	t.Helper()
	_, next := backupAt(t, s, 0)
	put(t, s, "later", "than the next backup", 0)
	var file bytes.Buffer
	sum, err := backup.WriteHistory(t.Context(), s, &file, after, next, backup.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes(), sum
}

const allParts = backup.DefaultPart | backup.TenantParts

func replay(t *testing.T, start, history []byte, at kv.Revision) ([]byte, error) {
	t.Helper()
	p := backup.NewReplay(t.TempDir(), backup.Target{Revision: at})
	defer p.Close()
	if err := p.Start("start", bytes.NewReader(start), allParts); err != nil {
		return nil, err
	}
	if err := p.Continue("history", bytes.NewReader(history)); err != nil {
		return nil, err
	}
	var file bytes.Buffer
	_, err := p.Write(&file)
	return file.Bytes(), err
}

func keysOf(t *testing.T, file []byte) []kv.KeyValue {
	t.Helper()
	var c contents
	if _, err := backup.Read("f", bytes.NewReader(file), c.sink()); err != nil {
		t.Fatal(err)
	}
	return c.keys
}

// churn puts and deletes a few keys again and again. Some have a lease that ends.
func churn(t *testing.T, s kv.Store) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	grant(t, s, -99, 60)
	for i := range 80 {
		key := fmt.Sprintf("k%05d", random.IntN(14))
		if random.IntN(4) > 0 {
			put(t, s, key, fmt.Sprint(i), []kv.LeaseID{0, 7, -99}[random.IntN(3)])
			continue
		}
		some := kv.Range{Start: []byte(key), End: []byte(key[:5] + "~")}
		if _, err := kv.Delete(t.Context(), s, kv.DeleteRequest{Range: some}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.LeaseRevoke(t.Context(), -99); err != nil {
		t.Fatal(err)
	}
}

// TestReplay: each revision between two backups has the keys that the store had then.
func TestReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvfake.New()
		fill(t, s, 10)
		start, first := backupAt(t, s, 0)
		churn(t, s)
		history, last := historySince(t, s, first.Revision)
		for at := first.Revision; at <= last.Revision; at++ {
			file, err := replay(t, start, history, at)
			if err != nil {
				t.Fatalf("as of %v: %v", at, err)
			}
			want, _ := backupAt(t, s, at)
			if got, want := keysOf(t, file), keysOf(t, want); !reflect.DeepEqual(got, want) {
				t.Fatalf("as of %v:\n%v, want\n%v", at, got, want)
			}
		}
		for _, at := range []kv.Revision{first.Revision - 1, last.Revision + 1} {
			if _, err := replay(t, start, history, at); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("as of %v: %v", at, err)
			}
		}
	})
}

// TestReplayRefusesOtherFiles: a cluster that began anew has the same ID and revisions.
func TestReplayRefusesOtherFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, anew := kvfake.New(), kvfake.New()
		put(t, lost, "a", "lost", 0)
		put(t, anew, "a", "anew", 0)
		start, first := backupAt(t, lost, 0)
		put(t, anew, "b", "", 0)
		history, last := historySince(t, anew, first.Revision)
		if _, err := replay(t, start, history, last.Revision); !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("the history of another: %v", err)
		}
		_, err := replay(t, history, history, last.Revision)
		if err == nil || !strings.Contains(err.Error(), "is no backup, but the changes") {
			t.Errorf("a history as the backup: %v", err)
		}
		if _, err := replay(t, start, start, first.Revision); !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("a backup as the history: %v", err)
		}
		for i := range history {
			spoilt := bytes.Clone(history)
			spoilt[i] ^= 1
			_, err := backup.ReadHistory("f", bytes.NewReader(spoilt), backup.Sink{})
			if err == nil {
				t.Errorf("a change at %d is not noticed", i)
			}
		}
	})
}

func TestACompactedHistoryIsNotWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvfake.New()
		fill(t, s, 10)
		_, next := backupAt(t, s, 0)
		if _, err := s.Compact(t.Context(), 6); err != nil {
			t.Fatal(err)
		}
		_, err := backup.WriteHistory(t.Context(), s, io.Discard, 3, next, backup.Options{})
		if !errors.Is(err, kv.ErrCompacted) {
			t.Error(err)
		}
	})
}
