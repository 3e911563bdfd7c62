package auth

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	// renewalsKept is the number of the most recently used tokens that are sure to be remembered.
	renewalsKept = 1 << 15
	// renewalBytes is the size of an entry of kv.RecordTokens: a tokenID and an expiry in seconds.
	renewalBytes = 16
	// A renewal is stored once it gains one part in storedShare of the time to live. So tokens
	// that are used only briefly cost no write.
	storedShare = 4
	// renewalSyncMax is the longest interval between a node's reads and writes of the record.
	renewalSyncMax = time.Minute
)

// errExpired is the ErrToken for a token that another node may have extended.
var errExpired = fmt.Errorf("%w", ErrToken)

// expiries has the times to which tokens are extended.
type expiries map[tokenID]time.Time

// renewals extends the tokens that are in use, as etcd does with its simple tokens. A use counts on
// this node at once. kv.RecordTokens takes it to the other nodes, and over a restart.
type renewals struct {
	mu sync.Mutex
	// young and old have the uses on this node. They are the generations of an LRU cache.
	young, old expiries
	// stored is the record at a version, and due is what this node has to add to it.
	stored, due expiries
	version     uint64
}

// renew extends a token, and reports false if that has expired.
func (r *renewals) renew(t *verifiedToken, now time.Time, ttl time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	durable := later(t.expiry, r.stored[t.id])
	if !now.Before(durable) && !now.Before(later(r.young[t.id], r.old[t.id])) {
		return false
	}
	if r.young == nil || len(r.young) >= renewalsKept {
		r.young, r.old = expiries{}, r.young
	}
	expiry := now.Add(ttl)
	r.young[t.id] = expiry
	if expiry.Sub(durable) >= ttl/storedShare && len(r.due) < renewalsKept {
		r.due[t.id] = expiry
	}
	return true
}

// storedExpiry returns the time to which any node is known to have extended a token.
func (r *renewals) storedExpiry(id tokenID) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stored[id]
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// load reads the record.
func (r *renewals) load(ctx context.Context, records kv.RecordStore) error {
	r.mu.Lock()
	known := r.version
	r.mu.Unlock()
	record, err := records.Record(ctx, kv.RecordTokens, known)
	if err == nil {
		r.install(record)
	}
	return err
}

func (r *renewals) install(record kv.Record) {
	stored := expiries{}
	for b := record.Data; len(b) >= renewalBytes; b = b[renewalBytes:] {
		id, seconds := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
		stored[tokenID(id)] = time.Unix(int64(seconds), 0)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if record.Version > r.version {
		r.stored, r.version = stored, record.Version
	}
}

// sync reads the record, and adds what is due. After an error that stays due.
func (r *renewals) sync(ctx context.Context, records kv.RecordStore) error {
	if err := r.load(ctx, records); err != nil {
		return err
	}
	r.mu.Lock()
	all, stored, version := maps.Clone(r.due), r.stored, r.version
	r.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	for id, expiry := range stored {
		all[id] = later(all[id], expiry)
	}
	data := all.encode(sched.Now(records))
	version, err := records.ReplaceRecord(ctx, kv.RecordTokens, version, data)
	if err != nil {
		return err
	}
	r.install(kv.Record{Version: version, Data: data})
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.due, func(id tokenID, _ time.Time) bool { return !all[id].IsZero() })
	return nil
}

// encode returns the record with the latest expiries after now, rounded up.
func (e expiries) encode(now time.Time) (data []byte) {
	ids := slices.SortedFunc(maps.Keys(e), func(a, b tokenID) int { return e[b].Compare(e[a]) })
	for _, id := range ids[:min(len(ids), renewalsKept)] {
		if e[id].After(now) {
			data = appendExpiry(binary.BigEndian.AppendUint64(data, uint64(id)), e[id])
		}
	}
	return data
}

// syncRenewals shares the renewals with the other nodes, until ctx ends.
func (k *Keeper) syncRenewals(ctx context.Context) {
	ticker := time.NewTicker(min(k.policy.tokenTTL()/(2*storedShare), renewalSyncMax))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if k.Open() {
			continue
		}
		err := k.renewals.sync(ctx, k.records)
		for try := 1; try < changeTries && errors.Is(err, kv.ErrConflict); try++ {
			err = k.renewals.sync(ctx, k.records)
		}
		if err != nil {
			k.log.Debug("renewals of tokens not shared", "err", err)
		}
	}
}

// useToken returns the user of a session's token, and extends the token. It returns ErrToken.
//
// A token does not expire for a stream that it has been valid for. A client can't replace it there,
// and clientv3 makes its other calls with newer ones.
func (k *Keeper) useToken(tables *Tables, s *session) (User, error) {
	t, err := verifyToken(tables, s.Token)
	if err != nil {
		return User{}, err
	}
	accepted := &s.root().tokenAccepted
	if k.renewals.renew(&t, sched.Now(k.records), k.policy.tokenTTL()) {
		accepted.Store(true)
	}
	if !accepted.Load() {
		return User{}, errExpired
	}
	return t.user, nil
}
