package meter

import (
	"bytes"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
)

// Kind is a class of operations.
type Kind uint8

// The kinds. Operations of KindOther have no stages, and are never slow.
const (
	KindOther Kind = iota
	// KindControl is for leases and compactions.
	KindControl
	KindRead
	KindWrite
)

// Usage is what a call has done.
type Usage struct {
	// Operation is get, list, put, delete, txn, watch, or the name of another call.
	Operation string
	Kind      Kind
	// Keys are those of a transaction's first write, or else its first ones.
	Keys Keys
	// Count is the number of keys that a write has put or deleted, or a read has returned.
	Count int64
	// RequestBytes and ResponseBytes count keys and values.
	RequestBytes, ResponseBytes int64
	// Revision is that of the response, 0 for none.
	Revision kv.Revision
}

// HasKeys reports whether the operation names keys.
func (u *Usage) HasKeys() bool { return u.Kind >= KindRead }

// add adds another call of the same request. One of a higher kind takes its place.
func (u *Usage) add(next *Usage) {
	switch {
	case u.Operation == "" || next.Kind > u.Kind:
		*u = *next
	case next.Kind == u.Kind:
		u.Count += next.Count
		u.ResponseBytes += next.ResponseBytes
	}
}

// OfRange returns the usage of a range. It refers to the keys of req.
func OfRange(req *kv.RangeRequest, resp *kv.RangeResponse) Usage {
	u := Usage{
		Operation: "get", Kind: KindRead, Keys: KeysOf(req.Range), Revision: resp.Revision,
		Count:        int64(len(resp.KVs)),
		RequestBytes: int64(len(req.Start) + len(req.End)), ResponseBytes: int64(resp.Size()),
	}
	if u.Keys.IsRange {
		u.Operation = "list"
	}
	return u
}

// OfTxn returns the usage of a transaction. It refers to the keys of req.
func OfTxn(req *kv.TxnRequest, resp *kv.TxnResponse, err error) Usage {
	u := Usage{Operation: "txn", Revision: resp.Revision, RequestBytes: int64(req.Size())}
	if err != nil || resp.Succeeded {
		u.addOps(req.Success)
	}
	if err != nil || !resp.Succeeded {
		u.addOps(req.Failure)
	}
	switch single := len(req.Success) == 1 && len(req.Compares) == 0; {
	case single && req.Success[0].Put != nil:
		u.Operation = "put"
	case single && req.Success[0].Delete != nil:
		u.Operation = "delete"
	case !u.HasKeys() && len(req.Compares) > 0:
		u.addKeys(KindRead, KeysOf(req.Compares[0].Keys()))
	}
	u.addResults(resp.Results)
	return u
}

func (u *Usage) addKeys(kind Kind, keys Keys) {
	if kind > u.Kind {
		u.Kind, u.Keys = kind, keys
	}
}

func (u *Usage) addOps(ops []kv.Op) {
	for _, op := range ops {
		switch {
		case op.Range != nil:
			u.addKeys(KindRead, KeysOf(op.Range.Range))
		case op.Put != nil:
			u.addKeys(KindWrite, Keys{Start: op.Put.Key})
		case op.Delete != nil:
			u.addKeys(KindWrite, KeysOf(op.Delete.Range))
		case op.Txn != nil:
			u.addOps(op.Txn.Success)
			u.addOps(op.Txn.Failure)
		}
	}
}

func (u *Usage) addResults(results []kv.Result) {
	for _, r := range results {
		switch {
		case r.Range != nil:
			u.ResponseBytes += int64(r.Range.Size())
			if u.Kind == KindRead {
				u.Count += int64(len(r.Range.KVs))
			}
		case r.Put != nil:
			u.Count++
			u.ResponseBytes += pairBytes(r.Put.Prev)
		case r.Delete != nil:
			u.Count += r.Delete.Deleted
			for i := range r.Delete.Prev {
				u.ResponseBytes += pairBytes(&r.Delete.Prev[i])
			}
		case r.Txn != nil:
			u.addResults(r.Txn.Results)
		}
	}
}

func pairBytes(pair *kv.KeyValue) int64 {
	if pair == nil {
		return 0
	}
	return int64(len(pair.Key) + len(pair.Value))
}

// Keys are the key Start, or a range. Unlike a kv.Range of one key, they need no allocation.
type Keys struct {
	Start, End []byte
	IsRange    bool
}

// KeysOf returns the keys of a range.
func KeysOf(r kv.Range) Keys {
	if r.IsPoint() {
		return Keys{Start: r.Start}
	}
	return Keys{Start: r.Start, End: r.End, IsRange: true}
}

// A prefix has at most prefixLevelsMax folders and prefixBytesMax bytes.
const (
	prefixLevelsMax = 3
	prefixBytesMax  = 128
)

// endsFolder reports whether a folder's name ends at index i of a key.
func endsFolder[T string | []byte](key T, i int) bool {
	return i > 0 && (key[i] == '/' || key[i] == ':')
}

// prefix returns the folder of the keys, in valid UTF-8. If there is none, it returns their
// leading word: "job-" of "job-17".
func (k Keys) prefix() []byte {
	common := k.common()
	common = common[:min(len(common), prefixBytesMax)]
	end := 0
	for i, levels := 0, 0; i < len(common) && levels < prefixLevelsMax; i++ {
		if endsFolder(common, i) && utf8.Valid(common[end:i]) {
			end, levels = i+1, levels+1
		}
	}
	if end == 0 {
		for end < len(common) && isInWord(common[end]) {
			end++
		}
	}
	return common[:end]
}

func isInWord(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '_' || '-' <= c && c <= '/'
}

// common returns bytes with which all of the keys begin.
func (k Keys) common() []byte {
	if !k.IsRange {
		return k.Start
	}
	n := 0
	for n < min(len(k.Start), len(k.End)) && k.Start[n] == k.End[n] {
		n++
	}
	if n < len(k.Start) && bytes.Equal(k.End[n:], []byte{k.Start[n] + 1}) {
		n++ // End is the end of a prefix
	}
	return k.Start[:n]
}
