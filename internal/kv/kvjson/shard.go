package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// ShardStart says where a shard begins. A request has no ID.
type ShardStart struct {
	ID          kv.ShardID `json:"id,omitempty"`
	Start       *string    `json:"start,omitempty"`
	StartBase64 *string    `json:"start_base64,omitempty"`
}

// NewShardStart returns a ShardStart.
func NewShardStart(id kv.ShardID, start []byte) ShardStart {
	j := ShardStart{ID: id}
	j.Start, j.StartBase64 = encode(start)
	return j
}

// Decode returns the key.
func (j *ShardStart) Decode() ([]byte, error) {
	start, err := decode("start", j.Start, j.StartBase64)
	if err == nil && len(start) == 0 {
		err = kv.Invalid("start is missing, the key that the shard begins with")
	}
	return start, err
}

// ShardMove describes moving a replica. From and To are node names or decimal IDs.
type ShardMove struct {
	// ID and Warning are missing in a request.
	ID      kv.ShardID `json:"id,omitempty"`
	From    string     `json:"from"`
	To      string     `json:"to"`
	Warning string     `json:"warning,omitempty"`
}

// ChangedBorder is the answer to a split or a merge, with the shard that has the key afterwards.
type ChangedBorder struct {
	ShardStart
	// Unchanged is true if the change was made or planned before this request.
	Unchanged bool `json:"unchanged"`
}

// NewChangedBorder returns the answer to a split or a merge at a key.
func NewChangedBorder(c kv.ShardChange, key []byte) ChangedBorder {
	return ChangedBorder{ShardStart: NewShardStart(c.Shard, key), Unchanged: c.Unchanged}
}

// MovedShard is the answer to a ShardMove.
type MovedShard struct {
	ShardMove
	// Unchanged is true if the move was made or planned before this request.
	Unchanged bool `json:"unchanged"`
}
