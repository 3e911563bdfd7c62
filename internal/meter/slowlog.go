package meter

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// SlowLimitMax is how many slow requests a node keeps.
	SlowLimitMax = 1000
	// After slowPerPeriod requests, a period takes only those that are slower by a tenth than all
	// before. In an overload every request is slow, and describing all would add to it.
	slowPerPeriod = 100
	// textBytesMax bounds each key and the error of a slow request.
	textBytesMax = 512
)

// SlowRequest describes a request.
type SlowRequest struct {
	// Time is when it ended, and Node has served its client.
	Time      time.Time `json:"time"`
	Node      string    `json:"node"`
	User      string    `json:"user"`
	Tenant    string    `json:"tenant,omitempty"`
	Address   string    `json:"address"`
	Operation string    `json:"operation"`
	NamedKeys
	Count         int64              `json:"count"`
	RequestBytes  int64              `json:"request_bytes"`
	ResponseBytes int64              `json:"response_bytes"`
	Revision      kv.Revision        `json:"revision,omitempty"`
	Error         string             `json:"error,omitempty"`
	Duration      float64            `json:"duration_ms"`
	Stages        map[string]float64 `json:"stages_ms"`
	Cause         Cause              `json:"cause"`
	// shard is that of Tenant.
	shard kv.ShardID
}

// Cause is the longest stage of a request, and where it was.
type Cause struct {
	Stage string      `json:"stage"`
	Node  string      `json:"node"`
	Shard *kv.ShardID `json:"shard,omitempty"`
}

// String returns words such as "log sync on n2".
func (c Cause) String() string {
	switch c.Stage {
	case wire.StageLogSync.String():
		return "log sync on " + c.Node
	case wire.StageQuorum.String(), wire.StageLocks.String():
		return c.Stage // the node has only waited for others
	case wire.StageNetwork.String():
		return "network to " + c.Node
	case wire.StageSending.String():
		return "sending from " + c.Node
	}
	return c.Stage + " on " + c.Node
}

// NamedKeys are a key, a range or neither, in the JSON of the HTTP API.
type NamedKeys struct {
	Key        *string `json:"key,omitempty"`
	KeyBinary  []byte  `json:"key_base64,omitempty"`
	From       *string `json:"from,omitempty"`
	FromBinary []byte  `json:"from_base64,omitempty"`
	To         *string `json:"to,omitempty"`
	ToBinary   []byte  `json:"to_base64,omitempty"`
}

func (u *Usage) namedKeys() (n NamedKeys) {
	switch k := u.Keys; {
	case k.IsRange:
		if n.From, n.FromBinary = textOrBinary(k.Start); k.End != nil {
			n.To, n.ToBinary = textOrBinary(k.End)
		}
	case u.HasKeys():
		n.Key, n.KeyBinary = textOrBinary(k.Start)
	}
	return n
}

func textOrBinary(key []byte) (*string, []byte) {
	if key = key[:min(len(key), textBytesMax)]; utf8.Valid(key) {
		return new(string(key)), nil
	}
	return nil, bytes.Clone(key)
}

// keys returns the keys, and reports whether there are any.
func (n *NamedKeys) keys() (kv.Range, bool) {
	either := func(text *string, binary []byte) []byte {
		if text != nil {
			return []byte(*text)
		}
		return binary
	}
	if key := either(n.Key, n.KeyBinary); key != nil {
		return kv.PointRange(key), true
	}
	r := kv.Range{Start: either(n.From, n.FromBinary), End: either(n.To, n.ToBinary)}
	return r, r.Start != nil
}

// KeysText returns the keys for a terminal or a log: "key", "prefix"*, a range, or nothing.
func (n *NamedKeys) KeysText() string {
	switch r, ok := n.keys(); {
	case !ok:
		return ""
	case r.IsPoint():
		return strconv.Quote(string(r.Start))
	case bytes.Equal(r.End, kv.PrefixRange(r.Start).End):
		return fmt.Sprintf("%q*", r.Start)
	default:
		return r.String()
	}
}

// Describe describes a request that has just ended. The result refers to no bytes of the request.
func (r *Request) Describe() *SlowRequest {
	node, cause := r.meter.node, r.Timing.Cause
	s := &SlowRequest{
		Time: time.Now().UTC(), Node: node.NodeName(0), User: r.User, Address: r.Address,
		Tenant: r.Tenant.Name, shard: r.Tenant.Shard,
		Operation: r.Operation, NamedKeys: r.namedKeys(), Count: r.Count, Revision: r.Revision,
		RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes,
		Duration: Millis(r.Took), Stages: map[string]float64{},
		Cause: Cause{Stage: cause.Stage.String(), Node: node.NodeName(cause.Node)},
	}
	for stage, took := range r.Timing.Stages {
		s.Stages[wire.Stage(stage).String()] = Millis(took)
	}
	if cause.Node != 0 {
		s.Cause.Shard = &cause.Shard
	}
	if r.failure != nil {
		s.Error = fmt.Sprintf("%.*s", textBytesMax, r.failure.Error())
	}
	return s
}

// slowLog has a node's last slow requests, and the latency of its log.
type slowLog struct {
	mu sync.Mutex
	// requests are immutable, the oldest first.
	requests []*SlowRequest
	// byCause counts all slow requests by their longest stage.
	byCause [len(wire.Stages{})]int64
	// taken counts the requests that this period has added, of which slowest is the latency.
	taken   int
	slowest time.Duration
	// syncs are the oldest first, and at most about WindowMax old.
	syncs []syncSample
}

func (l *slowLog) nextPeriod() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.taken, l.slowest = 0, 0
}

// admit counts a slow request, and reports whether to keep it.
func (l *slowLog) admit(r *Request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byCause[r.Timing.Cause.Stage]++
	if l.taken >= slowPerPeriod && r.Took <= l.slowest+l.slowest/10 {
		return false
	}
	l.taken, l.slowest = l.taken+1, max(l.slowest, r.Took)
	return true
}

func (m *Meter) isSlow(r *Request) bool {
	return r.Kind != KindOther && (r.served >= m.opts.SlowRequest || r.Took >= m.opts.SlowResponse)
}

func (m *Meter) recordSlow(r *Request) {
	if !m.slow.admit(r) {
		return
	}
	s := r.Describe()
	m.slow.mu.Lock()
	m.slow.requests = appendLast(m.slow.requests, s, SlowLimitMax)
	m.slow.mu.Unlock()
	facts := []any{
		"took", r.Took.Round(time.Microsecond), "cause", s.Cause.String(),
		"operation", s.Operation, "keys", s.KeysText(), "user", s.User, "address", s.Address,
		"count", s.Count, "request_bytes", s.RequestBytes, "response_bytes", s.ResponseBytes,
	}
	for stage, took := range r.Timing.Stages {
		facts = append(facts, wire.Stage(stage).String(), took.Round(time.Microsecond))
	}
	if s.Tenant != "" {
		facts = append(facts, "tenant", s.Tenant)
	}
	if s.Error != "" {
		facts = append(facts, "error", s.Error)
	}
	m.opts.Logger.Warn("slow request", facts...)
}
