package follow

import (
	"testing"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestDeletedKeyIsNoWitness(t *testing.T) {
	lock := kv.KeyValue{Key: []byte("lock"), CreateRevision: 5, ModRevision: 5, Version: 1}
	for deletedAt, want := range map[kv.Revision]string{6: "", 7: "lock"} {
		var snap snapshot
		snap.noteWitness(&etcdfile.Version{KeyValue: lock}, 6)
		end := kv.KeyValue{Key: lock.Key, ModRevision: deletedAt}
		snap.noteWitness(&etcdfile.Version{KeyValue: end, Deleted: true}, 6)
		if w := snap.witnesses; string(w[0].Key) != want || string(w[1].Key) != want {
			t.Errorf("with a delete at %d the witnesses are %v", deletedAt, w)
		}
	}
}

func TestKeyGetsOneVersionForEachRevision(t *testing.T) {
	own := kv.KeyValue{CreateRevision: 3, ModRevision: 3, Version: 1}
	for version, want := range map[int64]bool{1: false, 2: true, 31: true, 32: false} {
		later := kv.KeyValue{CreateRevision: 3, ModRevision: 83, Version: version}
		if leadsTo(own, later, 53) != want {
			t.Errorf("version %d after 30 revisions: want %v", version, want)
		}
	}
}
