package wire

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// Code is the result of a request: success, or the reason of a failure. The numbers
// never change.
type Code uint8

// The codes. Most stand for an error of package kv.
const (
	CodeOK Code = iota
	// CodeNotLeader: ask the leader instead. Nothing happened.
	CodeNotLeader
	// CodeWrongShard: the shard does not have the keys; get a newer shard map. Nothing
	// happened.
	CodeWrongShard
	// CodeRetry: the replica could not take the request now. Nothing happened.
	CodeRetry
	CodeInvalid
	CodeTooLarge
	CodeTooManyOps
	CodeDuplicateKey
	CodeKeyNotFound
	CodeCompacted
	CodeFutureRevision
	_ // was a transaction over several shards, refused by an early version
	CodeNoLeader
	CodeTimeout
	CodeUncertain
	CodeTooManyRequests
	CodeStopped
	CodeNotReady
	CodeCorrupt
	// CodeAborted: the cross-shard transaction is aborted. It has no effect, and never will.
	CodeAborted
	// CodeConflict: another transaction holds locks that a prepare needs.
	CodeConflict
	// CodeLeaseInactive: a put names a lease that is not active in the shard; activate
	// it first. Nothing happened.
	CodeLeaseInactive
	CodeLeaseNotFound
	CodeLeaseExists
	CodeLeaseTTLTooLarge
	CodeNoSpace
	CodeBadTransferee
	// CodeManyKeys: a range to delete has more keys than one log entry may list. It
	// must be locked first, and then deleted in parts. Nothing happened.
	CodeManyKeys
	CodeFenced
	CodeRerouted
)

var sentinels = map[Code]error{
	CodeInvalid:          kv.ErrInvalid,
	CodeTooLarge:         kv.ErrTooLarge,
	CodeTooManyOps:       kv.ErrTooManyOps,
	CodeDuplicateKey:     kv.ErrDuplicateKey,
	CodeKeyNotFound:      kv.ErrKeyNotFound,
	CodeCompacted:        kv.ErrCompacted,
	CodeFutureRevision:   kv.ErrFutureRevision,
	CodeNoLeader:         kv.ErrNoLeader,
	CodeTimeout:          kv.ErrTimeout,
	CodeUncertain:        kv.ErrUncertain,
	CodeTooManyRequests:  kv.ErrTooManyRequests,
	CodeStopped:          kv.ErrStopped,
	CodeNotReady:         kv.ErrNotReady,
	CodeCorrupt:          kv.ErrCorrupt,
	CodeConflict:         kv.ErrConflict,
	CodeLeaseNotFound:    kv.ErrLeaseNotFound,
	CodeLeaseExists:      kv.ErrLeaseExists,
	CodeLeaseTTLTooLarge: kv.ErrLeaseTTLTooLarge,
	CodeNoSpace:          kv.ErrNoSpace,
	CodeBadTransferee:    kv.ErrBadTransferee,
	CodeFenced:           kv.ErrFenced,
	CodeRerouted:         kv.ErrRerouted,
}

// CodeOf returns the code of the kv error that err wraps. Any other error is
// CodeUncertain, because the request may have had an effect.
func CodeOf(err error) Code {
	if err == nil {
		return CodeOK
	}
	for code := CodeInvalid; code <= CodeRerouted; code++ {
		if sentinel, ok := sentinels[code]; ok && errors.Is(err, sentinel) {
			return code
		}
	}
	return CodeUncertain
}

// Err returns the error of a response, nil for CodeOK. It wraps package kv's error for
// the code.
func (r *Response) Err() error {
	if r.Code == CodeOK {
		return nil
	}
	sentinel, ok := sentinels[r.Code]
	if !ok {
		return fmt.Errorf("%w: unexpected answer code %d: %s", kv.ErrUncertain, r.Code, r.Text)
	}
	if r.Text == "" {
		return sentinel
	}
	return kv.Because(sentinel, "%s", r.Text)
}

// Oversize returns the error to send instead of r, which is too large, so that the
// sender of the request need not wait for its timeout. It is nil if r is an error
// already. A transaction may have had an effect, so its error is CodeUncertain.
func (r *Response) Oversize(bytesMax int) *Response {
	if r.Code != CodeOK {
		return nil
	}
	code := CodeTooLarge
	if r.Txn != nil || r.Outcome != nil {
		code = CodeUncertain
	}
	return &Response{
		ID: r.ID, Code: code,
		Text: fmt.Sprintf("%v: the answer is over %d bytes", sentinels[code], bytesMax),
	}
}
