package kv

import (
	"errors"
	"fmt"
	"slices"
)

// The sentinels that cross layers, and the wire between nodes. Each API maps
// them to its own codes in one table; nobody matches texts.
var (
	// ErrInvalid is a request that breaks a rule or a bound; the message
	// that wraps it names the field and the bound.
	ErrInvalid = errors.New("invalid request")
	// ErrTooLarge is a request over the size limit.
	ErrTooLarge = errors.New("request is too large")
	// ErrTooManyOps is a transaction with more operations than allowed.
	ErrTooManyOps = errors.New("too many operations in txn request")
	// ErrDuplicateKey is a transaction that puts a key twice, or puts and
	// deletes it.
	ErrDuplicateKey = errors.New("duplicate key given in txn request")
	// ErrKeyNotFound refuses an operation on a missing key.
	ErrKeyNotFound = errors.New("key not found")
	// ErrCompacted is a read below the compaction floor.
	ErrCompacted = errors.New("required revision has been compacted")
	// ErrFutureRevision is a read above the current revision.
	ErrFutureRevision = errors.New("required revision is a future revision")
	// ErrConflict means that a cross-shard transaction conflicted too many times. It has
	// had no effect.
	ErrConflict = errors.New("transaction conflicts with others")
	// ErrLeaseNotFound is a lease that does not exist, or has expired.
	ErrLeaseNotFound = errors.New("requested lease not found")
	// ErrLeaseExists means that the requested lease ID is taken.
	ErrLeaseExists = errors.New("lease already exists")
	// ErrLeaseTTLTooLarge is a time to live above LeaseTTLMax.
	ErrLeaseTTLTooLarge = errors.New("too large lease TTL")
	// ErrNoSpace rejects a write for which a shard has no room; see AlarmNoSpace.
	ErrNoSpace = errors.New("database space exceeded")
	// ErrFenced refuses a request because another cluster has taken over from this one.
	ErrFenced = errors.New("the cluster is fenced: another one has taken over")
	// ErrNotLeader is a request that only the leader can carry out.
	ErrNotLeader = errors.New("not leader")
	// ErrBadTransferee is a node that leadership can't be given to.
	ErrBadTransferee = errors.New("bad leader transferee")
	// ErrNodeNotFound is a node that the cluster does not have.
	ErrNodeNotFound = errors.New("node not found")
	// ErrNodeExists means that a node's name or address is already in use.
	ErrNodeExists = errors.New("node already exists")
	// ErrUnfinished means that a membership change has started and continues in the
	// background. It is not safe to shut a node down until a retry succeeds.
	ErrUnfinished = errors.New("the change is not finished yet")
	// ErrNoLeader means that a shard has had no leader for too long.
	ErrNoLeader = errors.New("no leader")
	// ErrTimeout means that the request's time ran out before it had any
	// effect.
	ErrTimeout = errors.New("request timed out")
	// ErrUncertain means that a write may or may not take effect.
	ErrUncertain = errors.New("outcome unknown, the write may or may not have happened")
	// ErrUnauthenticated means that credentials are missing, wrong or expired.
	ErrUnauthenticated = errors.New("user name and password, or a token, are needed")
	// ErrPermissionDenied means that the user may not do this.
	ErrPermissionDenied = errors.New("permission denied")
	// ErrTooManyRequests is overload; trying again later may help.
	ErrTooManyRequests = errors.New("too many requests")
	// ErrStopped means that the node is shutting down.
	ErrStopped = errors.New("server stopped")
	// ErrNotReady means that the node is starting up.
	ErrNotReady = errors.New("node is not ready")
	// ErrUnreachable means that a client has reached no node, so nothing has happened.
	ErrUnreachable = errors.New("no endpoint can be reached")
	// ErrCorrupt means that stored bytes fail their checks; the message
	// names the file and the offset, or the key.
	ErrCorrupt = errors.New("corrupt data")
)

// temporary has the errors that pass by themselves: with an election, a restart, or less load.
var temporary = [...]error{
	ErrNoLeader, ErrTimeout, ErrUncertain, ErrTooManyRequests, ErrConflict, ErrNotReady, ErrStopped,
}

// IsTemporary reports whether the same request may succeed soon. After ErrUncertain only an
// idempotent request may be repeated. ErrUnreachable does not count: the address may be wrong.
func IsTemporary(err error) bool {
	return slices.ContainsFunc(temporary[:], func(e error) bool { return errors.Is(err, e) })
}

// IsUnanswered reports whether a request has reached no leader. Of the temporary errors, only these
// had no effect and say nothing of the store, so a node may hold the request for its client.
func IsUnanswered(err error) bool {
	return errors.Is(err, ErrNoLeader) || errors.Is(err, ErrTimeout)
}

// Because returns an error that wraps sentinel but has only the formatted message.
func Because(sentinel error, format string, args ...any) error {
	return &reason{fmt.Sprintf(format, args...), sentinel}
}

type reason struct {
	text     string
	sentinel error
}

func (r *reason) Error() string { return r.text }
func (r *reason) Unwrap() error { return r.sentinel }

// Invalid returns an ErrInvalid with a message that should name the field and the bound.
// It omits the sentinel's text, which the context makes obvious.
func Invalid(format string, args ...any) error { return Because(ErrInvalid, format, args...) }

// ErrReadOnly refuses a change on a node that was restored to be read. It is an ErrInvalid.
var ErrReadOnly = Invalid("this node was restored with --read-only; to take writes, restore the " +
	"backup without that flag")
