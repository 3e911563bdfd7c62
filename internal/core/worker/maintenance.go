package worker

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// startMaintenance sends a maintenance request to the system shard.
func (cs *calls) startMaintenance(now wire.Instant, c *call, req wire.Maintenance) {
	cs.askShard(now, c, kv.SystemShard, wire.Request{Maintenance: req})
}

// FollowShard returns the shard that serves a request.
func FollowShard(m *placement.Map, req *wire.Follow) kv.ShardID {
	if req.Op == wire.FollowGet || req.Op == wire.FollowSet {
		return kv.SystemShard
	}
	return m.Oracle()
}

// bumpDone answers a call with the current revision.
func (cs *calls) bumpDone(c *call, resp *wire.Response) {
	current := resp.Txn
	if resp.Oracle != nil {
		current = &kv.TxnResponse{Revision: resp.Oracle.Base - 1, Succeeded: true}
	}
	if current == nil || current.Revision < c.req.BumpTo {
		cs.finish(c, Reply{Err: kv.Because(kv.ErrTimeout,
			"the revision was not bumped; try again")})
		return
	}
	cs.finish(c, Reply{Txn: current})
}

// alarmDone answers a call with the alarms.
func (cs *calls) alarmDone(now wire.Instant, c *call, resp *wire.Alarms) {
	if resp == nil {
		cs.finish(c, Reply{Err: fmt.Errorf("%w: an answer without alarms", kv.ErrUncertain)})
		return
	}
	if cs.tenant == kv.DefaultTenant {
		cs.system.hear(now, resp)
	}
	cs.finish(c, Reply{Alarms: resp})
}

// mapReplaced answers a call with the cluster's map, which may be new.
func (cs *calls) mapReplaced(now wire.Instant, c *call, resp *wire.MapResponse) {
	if resp == nil {
		cs.finish(c, Reply{Err: fmt.Errorf("%w: an answer without a map", kv.ErrUncertain)})
		return
	}
	if len(resp.Data) == 0 && !c.req.Map.Once() { // the caller has it already
		cs.finish(c, Reply{Map: cs.shards()})
		return
	}
	m, err := placement.DecodeMap(resp.Data)
	if err != nil {
		cs.finish(c, Reply{Err: err})
		return
	}
	cs.rpc.UpdateMap(now, &m)
	cs.finish(c, Reply{Map: &m})
}
