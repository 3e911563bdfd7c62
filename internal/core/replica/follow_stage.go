package replica

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A follower stages what takes several entries to replay, so that any leader can finish it without
// the source (decision 56). The shard does not look into the parts.

func (f *following) stagedKey(part uint64) []byte {
	prefix := keyspace.MetaKey(nil, f.cfg.Shard, keyspace.KindStaged)
	return binary.BigEndian.AppendUint64(prefix, part)
}

func (f *following) getStaged(now wire.Instant, from Origin, req *wire.Follow, out *Output) {
	data, err := f.cfg.Engine.Get(f.stagedKey(req.Part))
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		f.fail(from, err, out)
		return
	}
	resp := f.response(req)
	resp.Followed.Data = data
	f.reads.confirm(now, from, resp, out)
}

// dropStaged deletes the staged parts if the keys are whole without them.
func (f *following) dropStaged(b engine.Batch) error {
	if f.mode.partial || f.mode.Mode == wire.ModeCopying {
		return nil
	}
	return b.DeleteRange(f.stagedKey(0), f.stagedKey(math.MaxUint64))
}
