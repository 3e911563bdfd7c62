package history

import "time"

// Kind is the kind of a request or an action.
type Kind int

// The kinds of requests, then those of actions.
const (
	Txn Kind = iota
	Grant
	Revoke
	KeepAlive
	Compact
	Put
	Delete
	Get
)

// Action is one operation of a transaction. Its range is [From, To), only From if To is
// empty, and has no end if To is the byte 0.
type Action struct {
	Kind   Kind   `json:"kind"`
	From   string `json:"from"`
	To     string `json:"to,omitempty"`
	Value  string `json:"value,omitempty"`
	Lease  int64  `json:"lease,omitempty"`
	Limit  int64  `json:"limit,omitempty"`
	PrevKV bool   `json:"prev_kv,omitempty"`
}

// Compare is true if the key was last changed at Mod, 0 if it must not exist.
type Compare struct {
	Key string `json:"key"`
	Mod int64  `json:"mod"`
}

// Request is a transaction or, depending on Kind, a request about a lease, or a
// compaction.
type Request struct {
	Kind Kind      `json:"kind"`
	Ifs  []Compare `json:"if,omitempty"`
	Then []Action  `json:"then,omitempty"`
	Else []Action  `json:"else,omitempty"`
	// Plain requests are sent as a single operation, not as a transaction.
	Plain bool `json:"plain,omitempty"`
	// Weak makes a read serializable.
	Weak bool `json:"weak,omitempty"`
	// At is the revision to read or to compact at, 0 for the latest.
	At    int64 `json:"at,omitempty"`
	Lease int64 `json:"lease,omitempty"`
	// TTL is in seconds.
	TTL int64 `json:"ttl,omitempty"`
}

// Outcome is the outcome of a call.
type Outcome int

// The outcomes.
const (
	// Unknown: the call may have had its effect, or may still.
	Unknown Outcome = iota
	// Answered: the call had its effect, and has the answer.
	Answered
	// Refused: the call certainly had no effect and never will.
	Refused
	// Forgotten is Refused because the requested revision is compacted.
	Forgotten
)

// Part is the result of an action.
type Part struct {
	Pairs   []Pair `json:"pairs,omitempty"`
	Count   int64  `json:"count,omitempty"`
	Deleted int64  `json:"deleted,omitempty"`
	More    bool   `json:"more,omitempty"`
	Prev    []Pair `json:"prev,omitempty"`
}

// Numbers for Call.Client that are no clients: the ends of leases, watches, and the
// test itself.
const (
	endClient   = -1
	watchClient = -2
	Harness     = -3
)

// Call is a request with its answer and times. Begin and End count from the start of
// the history.
type Call struct {
	Request   `json:"request"`
	Client    int           `json:"client"`
	Begin     time.Duration `json:"begin"`
	End       time.Duration `json:"end"`
	Outcome   Outcome       `json:"outcome"`
	Error     string        `json:"error,omitempty"`
	Revision  int64         `json:"revision,omitempty"`
	Succeeded bool          `json:"succeeded,omitempty"`
	Parts     []Part        `json:"parts,omitempty"`
}

// Branch returns the actions that ran, or would have.
func (c *Call) Branch() []Action {
	if c.Succeeded {
		return c.Then
	}
	return c.Else
}

// Changes reports whether the call has an action that changes something.
func (c *Call) Changes() bool {
	for _, actions := range [][]Action{c.Then, c.Else} {
		for _, a := range actions {
			if a.Kind != Get {
				return true
			}
		}
	}
	return false
}

// wrote reports whether the call has changed something, by its answer.
func (c *Call) wrote() bool {
	for i, a := range c.Branch() {
		if a.Kind == Put || a.Kind == Delete && c.Parts[i].Deleted > 0 {
			return true
		}
	}
	return false
}

// Leased returns the keys in the answer that are attached to leases.
func (c *Call) Leased() []string {
	var keys []string
	for _, part := range c.Parts {
		for _, p := range part.Pairs {
			if p.Lease != 0 {
				keys = append(keys, p.Key)
			}
		}
	}
	return keys
}
