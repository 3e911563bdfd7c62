package etcddir

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/auth"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3alarm"
	"go.etcd.io/etcd/server/v3/etcdserver/apply"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
)

// replay applies entries to the database at path. The log has requests, also those that failed on a
// compare, a lease, a permission or an alarm. So etcd's own state machine must decide them again.
func replay(path string, entries []*raftpb.Entry) (err error) {
	defer catchPanic(&err) // nothing is closed then: the panic may have left locks held
	stores, err := openStores(path)
	if err == nil {
		err = applyAll(apply.NewUberApplier(stores), entries)
	}
	stores.Lessor.Stop()
	return errors.Join(err, stores.KV.Close(), stores.AuthStore.Close(), stores.Backend.Close())
}

// openStores returns open stores, also with an error.
func openStores(path string) (o apply.ApplierOptions, err error) {
	log := etcdLogger()
	db := backend.NewDefaultBackend(log, path)
	o = apply.ApplierOptions{
		Logger: log, Backend: db, Cluster: membership.NewCluster(log), RaftStatus: noRaft{},
		QuotaBackendBytesCfg: -1, WarningApplyDuration: time.Hour,
	}
	o.Lessor = lease.NewLessor(log, db, o.Cluster, lease.LessorConfig{MinLeaseTTL: kv.LeaseTTLMin})
	o.KV = mvcc.NewStore(log, db, o.Lessor, mvcc.StoreConfig{})
	noTokens, _ := auth.NewTokenProvider(log, "", nil, 0) // no error without options
	o.AuthStore = auth.NewAuthStore(log, schema.NewAuthBackend(log, db), noTokens,
		bcrypt.DefaultCost)
	o.AlarmStore, err = v3alarm.NewAlarmStore(log, schema.NewAlarmBackend(log, db))
	return o, err
}

func applyAll(applier apply.UberApplier, entries []*raftpb.Entry) error {
	for _, entry := range entries {
		r, err := requestIn(entry)
		if err != nil {
			return err
		}
		if r == nil {
			continue
		}
		// These need a running member, and change no key, lease or user.
		if r.Authenticate != nil || r.ClusterVersionSet != nil || r.ClusterMemberAttrSet != nil ||
			r.DowngradeInfoSet != nil {
			continue
		}
		applier.Apply(&apply.InternalRaftRequestWrapper{
			InternalRaftRequest: r, SkipRangeExecution: true,
		}, membership.ApplyBoth)
	}
	return nil
}

// requestIn returns nil if an entry has no request of version 3.
func requestIn(entry *raftpb.Entry) (*etcdserverpb.InternalRaftRequest, error) {
	if entry.GetType() != raftpb.EntryNormal || len(entry.Data) == 0 || isV2(entry.Data) {
		return nil, nil
	}
	r := new(etcdserverpb.InternalRaftRequest)
	if err := proto.Unmarshal(entry.Data, r); err != nil {
		return nil, fmt.Errorf("entry %d of the log: %w", entry.GetIndex(), err)
	}
	return r, nil
}

// isV2 reports whether an entry is a request of etcd's version 2, with which members up to 3.5
// publish their names. Only these have a field 2, which follows their ID.
func isV2(data []byte) bool {
	first, _, size := protowire.ConsumeField(data)
	if first == 1 {
		data = data[size:]
	}
	next, _, _ := protowire.ConsumeTag(data)
	return next == 2
}

// noRaft fills the headers of responses, which nobody reads.
type noRaft struct{ apply.RaftStatusGetter }

// MemberID implements apply.RaftStatusGetter.
func (noRaft) MemberID() types.ID { return 0 }

// Term implements apply.RaftStatusGetter.
func (noRaft) Term() uint64 { return 0 }
