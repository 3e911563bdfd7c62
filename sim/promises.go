package sim

import (
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// checkTasks checks the invariants of the clients' tasks. It uses only answers, no
// revisions or replicas, and shares nothing with the reference model, so that it also
// finds what an error there would hide.
func (h *History) checkTasks(k *keys) error {
	snaps := h.snapshots()
	if err := checkBank(snaps, k.accounts()); err != nil {
		return err
	}
	if err := h.checkCounters(snaps, k.counters()); err != nil {
		return err
	}
	return h.checkLists(k.lists())
}

// snapshot is the result of a read-only operation: the state at one moment.
type snapshot struct {
	op *Op
	// pairs are the live pairs in spans, the ranges that it read. A key of spans that
	// is not in pairs did not exist.
	pairs map[string]string
	spans []kv.Range
}

// snapshots returns the snapshots of all read-only operations.
func (h *History) snapshots() []snapshot {
	var list []snapshot
	for _, op := range h.Ops {
		s := snapshot{op: op, pairs: map[string]string{}}
		switch {
		case op.Err != nil || op.End == 0:
			continue
		case op.Range != nil:
			s.add(op.Range, op.RangeResponse)
		case op.Txn == nil || !s.addTxn(op.Txn, op.TxnResponse):
			continue
		}
		list = append(list, s)
	}
	return list
}

// add adds a read, if it shows all of its range.
func (s *snapshot) add(req *kv.RangeRequest, resp *kv.RangeResponse) {
	if partial(req) {
		return
	}
	s.spans = append(s.spans, req.Range)
	for _, pair := range resp.KVs {
		s.pairs[string(pair.Key)] = string(pair.Value)
	}
}

// partial reports whether a read may omit some data.
func partial(req *kv.RangeRequest) bool {
	return req.Limit > 0 || req.BytesMax > 0 || req.KeysOnly || req.CountOnly || req.Select != nil
}

// addTxn adds the reads of a transaction, and reports whether it only read, and only
// the current state.
func (s *snapshot) addTxn(req *kv.TxnRequest, resp *kv.TxnResponse) bool {
	ops := req.Success
	if !resp.Succeeded {
		ops = req.Failure
	}
	for i, op := range ops {
		if op.Range == nil || op.Range.Revision != 0 {
			return false
		}
		s.add(op.Range, resp.Results[i].Range)
	}
	return true
}

// find returns the values of the keys that existed, and whether the snapshot covers all
// keys.
func (s *snapshot) find(keys [][]byte) (found []string, all bool) {
	for _, key := range keys {
		looked := false
		for _, span := range s.spans {
			looked = looked || span.Contains(key)
		}
		if !looked {
			return nil, false
		}
		if value, ok := s.pairs[string(key)]; ok {
			found = append(found, value)
		}
	}
	return found, true
}

// checkBank checks that every snapshot shows the same sum of money.
func checkBank(snaps []snapshot, keys [][]byte) error {
	for _, s := range snaps {
		found, all := s.find(keys)
		if !all || len(found) == 0 {
			continue
		}
		sum := 0
		for _, value := range found {
			sum += number([]byte(value))
		}
		if len(found) != len(keys) || sum != openingBalance*len(keys) {
			return fmt.Errorf("bank: %d of %d accounts hold %d\n%v", len(found), len(keys), sum,
				s.op)
		}
	}
	return nil
}

// checkCounters checks that no number was assigned twice, and that two counters that
// are incremented together never differ.
func (h *History) checkCounters(snaps []snapshot, keys [][]byte) error {
	for _, s := range snaps {
		found, all := s.find(keys)
		if all && len(found) != 0 &&
			(len(found) != len(keys) || number([]byte(found[0])) != number([]byte(found[1]))) {
			return fmt.Errorf("counters: they differ: %q\n%v", found, s.op)
		}
	}
	drawn := map[string]*Op{}
	for _, op := range h.Ops {
		n, ok := written(op, keys[0])
		if !ok || op.Outcome() != Done || !op.TxnResponse.Succeeded {
			continue
		}
		n, _, _ = strings.Cut(n, " ")
		if drawn[n] != nil {
			return fmt.Errorf("counters: %s was drawn twice\n%v\n%v", n, drawn[n], op)
		}
		drawn[n] = op
	}
	return nil
}

// written returns the value that an operation puts into a key if its compares hold.
func written(op *Op, key []byte) (value string, ok bool) {
	if op.Txn == nil {
		return "", false
	}
	for _, o := range op.Txn.Success {
		if o.Put != nil && string(o.Put.Key) == string(key) {
			return string(o.Put.Value), true
		}
	}
	return "", false
}
