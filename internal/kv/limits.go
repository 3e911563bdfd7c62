package kv

import "fmt"

// TxnDepthMax limits the nesting of transactions. A flat transaction has depth 1.
const TxnDepthMax = 128

// Limits are the limits of one request. The zero Limits refuse everything; start with
// DefaultLimits.
type Limits struct {
	// KeyBytesMax is the longest key. A bound of a range may be one byte longer, so that
	// the range of one key can be expressed.
	KeyBytesMax int
	// RequestBytesMax limits the total size of a transaction's keys and values, in both
	// branches.
	RequestBytesMax int
	// OpsMax limits the number of compares, and of operations per branch. A nested
	// transaction gets what its parent leaves over.
	OpsMax int
}

// ShortKeyBytes is the longest key that can begin a shard, and is sure to fit into a URL.
const ShortKeyBytes = 64 << 10

// CheckTenantKey refuses a key that is too long to be copied into a tenant.
func CheckTenantKey(key []byte) error {
	if len(key) > ShortKeyBytes {
		return Invalid("the key %.100q is too long: a tenant's limit is %d bytes", key,
			ShortKeyBytes)
	}
	return nil
}

// DefaultLimits are etcd's. There only the size of a gRPC message limits a key.
var DefaultLimits = Limits{
	KeyBytesMax:     2 << 20,
	RequestBytesMax: 1536 << 10,
	OpsMax:          128,
}

// ValueBytesMax is the longest value that a cluster can store, and the highest RequestBytesMax.
// Every node serves and replicates such values, whatever its own limit.
const ValueBytesMax = 32 << 20

// BumpMax is the highest target of BumpRevision. It leaves enough revisions for later writes.
const BumpMax = RevisionMax / 2

// CheckBump returns ErrInvalid unless rev is a valid target of BumpRevision.
func CheckBump(rev Revision) error {
	if rev < FirstRevision || rev > BumpMax {
		return Invalid("revision is %d, it must be from 1 to %d", int64(rev), int64(BumpMax))
	}
	return nil
}

// CheckRange refuses a read that breaks a rule or a bound, with ErrInvalid.
func (l Limits) CheckRange(req *RangeRequest) error {
	switch {
	case req.Limit < 0:
		return Invalid("limit is %d, it must not be negative", req.Limit)
	case req.BytesMax < 0:
		return Invalid("bytes max is %d, it must not be negative", req.BytesMax)
	case req.Revision < 0:
		return Invalid("revision is %d, it must not be negative", int64(req.Revision))
	case req.Select == nil:
	case req.Limit > 0 || req.BytesMax > 0 || req.CountOnly || req.Reverse:
		return Invalid("a selection has no limit, bytes max, count only or reverse")
	case req.Select.Best < 0:
		return Invalid("best is %d, it must not be negative", req.Select.Best)
	}
	return l.checkBounds(req.Range)
}

// CheckWatch returns ErrInvalid if a watch breaks a rule or a limit. It also refuses an
// empty range, which would never have an event.
func (l Limits) CheckWatch(req *WatchRequest) error {
	switch {
	case req.From < 0:
		return Invalid("from is %d, it must not be negative", int64(req.From))
	case req.Empty():
		return Invalid("range %v holds no key", req.Range)
	}
	return l.checkBounds(req.Range)
}

// Shape describes a transaction, with both branches and all nested transactions.
type Shape struct {
	// Bytes is its Size. Ops counts its compares and operations.
	Bytes, Ops int
	// Writes is set if it may put or delete, and Reads if it may return keys or keep values.
	Writes, Reads bool
	// PutKeyBytes and PutValueBytes are the longest key and the longest value that it may put.
	PutKeyBytes, PutValueBytes int
	// Grow, unless nil, waits for the memory of a longer answer, and returns the next BytesMax.
	Grow func() (int, error)
	// pointEndBytes is the part of Bytes that ends ranges of one key, which clients don't send.
	pointEndBytes int
}

// CheckTxn is ShapeOf for a caller that needs only the error.
func (l Limits) CheckTxn(req *TxnRequest) error {
	_, err := l.ShapeOf(req)
	return err
}

// Measure sets req.Shape if the request is valid. If it is not, the store will refuse it.
func (l Limits) Measure(req *TxnRequest) {
	if s, err := l.ShapeOf(req); err == nil {
		req.Shape = &s
	}
}

// ShapeOf checks and measures a transaction in one walk. It refuses one that breaks a rule or a
// limit, whatever the state of the store, with ErrInvalid, ErrTooLarge, ErrTooManyOps,
// ErrDuplicateKey, and as in etcd ErrKeyNotFound for an operation without a request.
func (l Limits) ShapeOf(req *TxnRequest) (s Shape, _ error) {
	if req.Shape != nil {
		return *req.Shape, nil
	}
	if err := l.checkTxn(req, &s, l.OpsMax, 1); err != nil {
		return s, err
	}
	// Any key that can be put can also be deleted, and can begin a page.
	bytesMax := l.RequestBytesMax + s.pointEndBytes
	if !s.Writes {
		bytesMax += l.KeyBytesMax
	}
	if s.Bytes > bytesMax {
		return s, fmt.Errorf("%w: keys and values are %d bytes, the limit is %d",
			ErrTooLarge, s.Bytes, l.RequestBytesMax)
	}
	return s, req.CheckDuplicates()
}

func (s *Shape) addRange(r Range) {
	if s.Bytes += len(r.Start) + len(r.End); r.IsPoint() {
		s.pointEndBytes += len(r.End)
	}
}

func (s *Shape) addPut(put *PutRequest) {
	s.Bytes, s.Writes = s.Bytes+len(put.Key)+len(put.Value), true
	s.Reads = s.Reads || put.PrevKV || put.IgnoreValue
	s.PutKeyBytes = max(s.PutKeyBytes, len(put.Key))
	s.PutValueBytes = max(s.PutValueBytes, len(put.Value))
}

// ShortRequestBytes is the size up to which admission control exempts a request from its
// byte limit, so that large values can't starve small ones.
const ShortRequestBytes = 4 << 10

// Size returns the size of all keys and values in req, including nested transactions
// and both branches. Limits, and all bounds on requests in progress, use it.
func (req *TxnRequest) Size() int {
	if req.Shape != nil {
		return req.Shape.Bytes
	}
	size := 0
	for i := range req.Compares {
		c := &req.Compares[i]
		size += len(c.Key) + len(c.RangeEnd) + len(c.Value)
	}
	return size + opsSize(req.Success) + opsSize(req.Failure)
}

func opsSize(ops []Op) int {
	size := 0
	for _, op := range ops {
		switch {
		case op.Range != nil:
			size += len(op.Range.Start) + len(op.Range.End)
		case op.Put != nil:
			size += len(op.Put.Key) + len(op.Put.Value)
		case op.Delete != nil:
			size += len(op.Delete.Start) + len(op.Delete.End)
		case op.Txn != nil:
			size += op.Txn.Size()
		}
	}
	return size
}

func (l Limits) checkTxn(req *TxnRequest, s *Shape, opsMax, depth int) error {
	if depth > TxnDepthMax {
		return Invalid("transactions are nested deeper than %d", TxnDepthMax)
	}
	ops := max(len(req.Compares), len(req.Success), len(req.Failure))
	if ops > opsMax {
		return fmt.Errorf("%w: %d, the limit is %d with %d at this depth",
			ErrTooManyOps, ops, l.OpsMax, opsMax)
	}
	s.Ops += len(req.Compares) + len(req.Success) + len(req.Failure)
	for i := range req.Compares {
		c := &req.Compares[i]
		if err := l.checkCompare(c); err != nil {
			return err
		}
		s.Bytes += len(c.Key) + len(c.RangeEnd) + len(c.Value)
	}
	for _, branch := range [...][]Op{req.Success, req.Failure} {
		for _, op := range branch {
			if err := l.checkOp(op, s, opsMax-ops, depth); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l Limits) checkCompare(c *Compare) error {
	switch {
	case c.Target > CompareLease:
		return Invalid("compare target is %d, the highest is %d", c.Target, CompareLease)
	case c.Relation > NotEqual:
		return Invalid("compare relation is %d, the highest is %d", c.Relation, NotEqual)
	case len(c.RangeEnd) > l.KeyBytesMax+1:
		return l.longKey("compare range end", len(c.RangeEnd), l.KeyBytesMax+1)
	}
	return l.checkKey("compare key", c.Key)
}

func (l Limits) checkOp(op Op, s *Shape, opsMax, depth int) error {
	set := 0
	for _, isSet := range [...]bool{
		op.Range != nil, op.Put != nil, op.Delete != nil, op.Txn != nil,
	} {
		if isSet {
			set++
		}
	}
	switch {
	case set > 1:
		return Invalid("an operation holds %d requests, it must hold one", set)
	case set == 0:
		return fmt.Errorf("%w: an operation holds no request", ErrKeyNotFound)
	case op.Range != nil:
		s.Reads = true
		s.addRange(op.Range.Range)
		return l.CheckRange(op.Range)
	case op.Put != nil:
		s.addPut(op.Put)
		return l.checkPut(op.Put)
	case op.Delete != nil:
		s.Writes, s.Reads = true, s.Reads || op.Delete.PrevKV
		s.addRange(op.Delete.Range)
		return l.checkBounds(op.Delete.Range)
	}
	return l.checkTxn(op.Txn, s, opsMax, depth+1)
}

func (l Limits) checkPut(put *PutRequest) error {
	switch {
	case put.IgnoreValue && len(put.Value) > 0:
		return Invalid("value is given although it is to be ignored")
	case put.IgnoreLease && put.Lease != 0:
		return Invalid("lease is given although it is to be ignored")
	}
	return l.checkKey("key", put.Key)
}

func (l Limits) checkKey(field string, key []byte) error {
	switch {
	case len(key) == 0:
		return Invalid("%s is empty", field)
	case len(key) > l.KeyBytesMax:
		return l.longKey(field, len(key), l.KeyBytesMax)
	}
	return nil
}

func (l Limits) checkBounds(r Range) error {
	switch bound := l.KeyBytesMax + 1; {
	case len(r.Start) == 0 && len(r.End) == 1 && r.End[0] == 0:
		// The range of the empty key alone: somebody forgot the key.
		return Invalid("key is empty")
	case len(r.Start) > bound:
		return l.longKey("range start", len(r.Start), bound)
	case len(r.End) > bound:
		return l.longKey("range end", len(r.End), bound)
	}
	return nil
}

func (l Limits) longKey(field string, size, bound int) error {
	return Invalid("%s is %d bytes, the limit is %d", field, size, bound)
}
