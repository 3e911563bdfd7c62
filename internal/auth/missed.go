package auth

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// enabledTopic asks a node for its tables. The answer begins with the version that it has noted.
// Their version and their record follow, if they are newer than the version in the query, and have
// authentication enabled.
const enabledTopic = "users-enabled"

func (k *Keeper) answerEnabled(query []byte) []byte {
	answer := binary.AppendUvarint(nil, k.noted.Load())
	version, _ := binary.Uvarint(query)
	v := k.known.Load()
	if v == nil || !v.tables.Enabled || v.version <= version {
		return answer
	}
	return append(binary.AppendUvarint(answer, v.version), v.data...)
}

// askPeers is for a node that can't reach the system shard. Other shards may still send it new keys
// and renew leases, and a view without authentication does not expire. So it asks the nodes that it
// does reach for newer tables. These are not confirmed, and allow only what an expired view does.
func (k *Keeper) askPeers(ctx context.Context) {
	if k.host == nil {
		return
	}
	began, query := time.Now(), binary.AppendUvarint(nil, k.knownVersion())
	for _, a := range k.host.AskAll(ctx, enabledTopic, query) {
		noted, n := binary.Uvarint(a.Data)
		if n <= 0 {
			continue
		}
		version, size := binary.Uvarint(a.Data[n:])
		theirs := kv.Record{Version: version, Data: a.Data[n+max(size, 0):]}
		if err := k.installCopy(theirs); err != nil {
			k.log.Warn("users and roles of another node not read", "peer", a.Name, "err", err)
		} else if noted != 0 && noted <= k.knownVersion() { // its note may be damaged
			k.mu.Lock()
			k.comparedAt[a.Node] = later(k.comparedAt[a.Node], began)
			k.mu.Unlock()
		}
	}
}

// knownVersion returns that of the view, 0 without one.
func (k *Keeper) knownVersion() uint64 {
	if v := k.known.Load(); v != nil {
		return v.version
	}
	return 0
}

// installCopy installs the tables of a peer or of the node's note, unless this node has known newer
// ones. The record may be empty.
func (k *Keeper) installCopy(r kv.Record) error {
	if len(r.Data) == 0 || r.Version <= k.knownVersion() {
		return nil
	}
	next, err := k.newView(r)
	if err != nil {
		return err
	}
	next.since, next.floor = time.Now(), 0
	k.installing <- struct{}{}
	defer func() { <-k.installing }()
	if v := k.known.Load(); v != nil {
		next.floor = v.floor
	}
	if r.Version > k.knownVersion() && r.Version >= k.noted.Load() {
		k.install(next)
	}
	return nil
}

// renewsByLastView reports whether the view has expired, and may still allow a renewal: the caller
// is a tenant's user, and most nodes of that tenant have just had no newer tables. awaitViews is
// the other half of that rule. It waits for their answers: they are asked only after a failed poll.
func (k *Keeper) renewsByLastView(ctx context.Context) bool {
	if k.latest().isFresh() || !k.HasTenants() {
		return false
	}
	home, _ := k.AsNodeInTenant(ctx)
	shard := BoundShard(home)
	isCompared := func(node kv.NodeID) bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return time.Since(k.comparedAt[node]) < ViewTTL
	}
	for began := time.Now(); shard.IsTenant() && !k.latest().isFresh(); {
		if k.holdsForMost(shard, isCompared) {
			return true
		}
		if time.Since(began) > newestTimeout || !(sched.RealTime{}).Sleep(ctx, retryInterval) {
			break
		}
	}
	return false
}

// readsByLastView reports whether an expired view may allow a serializable read. A node that has
// only copies since its start may have been down for long, and so may its peers. Then only the
// majority of the caller's tenant rules out a revocation.
func (k *Keeper) readsByLastView(ctx context.Context) bool {
	v := k.known.Load()
	return !k.startedBlind || v != nil && (v.floor > 0 || !v.confirmed.IsZero()) ||
		k.renewsByLastView(ctx)
}

// noteAuth lets the next start know whether authentication was enabled.
func (k *Keeper) noteAuth(v *view) {
	if k.host == nil {
		return
	}
	if err := k.host.NoteAuth(v.tables.Enabled); err != nil {
		k.log.Warn("the state of authentication is not recorded on this node", "err", err)
	}
}

// noteUsers lets the next start know the users, even if no node can read the system shard then. A
// view from local storage may be older, and only a recovery makes a confirmed one so.
func (k *Keeper) noteUsers() {
	if k.host == nil || !k.noting.TryLock() { // a hung disk holds up only one poll
		return
	}
	defer k.noting.Unlock()
	v, noted := k.known.Load(), k.noted.Load()
	if v == nil || v.version == noted && bytes.Equal(v.data, k.notedData) ||
		v.version < noted && v.confirmed.IsZero() {
		return
	}
	if err := k.host.NoteUsers(kv.Record{Version: v.version, Data: v.data}); err != nil {
		k.log.Warn("the users are not recorded on this node", "err", err)
		return
	}
	k.noted.Store(v.version)
	k.notedData = v.data
}

// lacksEnable reports whether a view from the node's replica would let everybody in, although the
// node knew better before its restart.
func (k *Keeper) lacksEnable(v *view) bool {
	return k.host != nil && !v.tables.Enabled && k.host.HadAuth()
}
