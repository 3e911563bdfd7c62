package auth

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// enabledTopic asks a node for its tables, if they are newer than a version and have authentication
// enabled. The answer is their version and their record.
const enabledTopic = "users-enabled"

func (k *Keeper) answerEnabled(query []byte) []byte {
	version, _ := binary.Uvarint(query)
	v := k.known.Load()
	if v == nil || !v.tables.Enabled || v.version <= version {
		return nil
	}
	data, err := json.Marshal(&v.record)
	if err != nil {
		return nil
	}
	return append(binary.AppendUvarint(nil, v.version), data...)
}

// askPeers is for a node that can't reach the system shard. Other shards may still send it new keys
// and renew leases, and a view without authentication does not expire. So it asks the nodes that it
// does reach for newer tables. These are not confirmed, and allow only what an expired view does.
func (k *Keeper) askPeers(ctx context.Context) {
	v := k.known.Load()
	if k.host == nil || v == nil {
		return
	}
	for _, a := range k.host.AskAll(ctx, enabledTopic, binary.AppendUvarint(nil, v.version)) {
		version, n := binary.Uvarint(a.Data)
		if n <= 0 {
			continue
		}
		next, err := k.newView(kv.Record{Version: version, Data: a.Data[n:]})
		if err != nil {
			k.log.Warn("users and roles of another node not read", "peer", a.Name, "err", err)
			continue
		}
		next.since = time.Now()
		k.installing <- struct{}{}
		if version > k.known.Load().version {
			k.install(next)
		}
		<-k.installing
	}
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

// lacksEnable reports whether a view from the node's replica would let everybody in, although the
// node knew better before its restart.
func (k *Keeper) lacksEnable(v *view) bool {
	return k.host != nil && !v.tables.Enabled && k.host.HadAuth()
}
