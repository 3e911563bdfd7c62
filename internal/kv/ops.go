package kv

import "iter"

// Ops yields the operations of all branches. A nested transaction follows its own operations.
func (t *TxnRequest) Ops() iter.Seq[*Op] {
	return func(yield func(*Op) bool) { t.eachOp(yield) }
}

func (t *TxnRequest) eachOp(yield func(*Op) bool) bool {
	for _, ops := range [...][]Op{t.Success, t.Failure} {
		for i := range ops {
			if op := &ops[i]; op.Txn != nil && !op.Txn.eachOp(yield) || !yield(op) {
				return false
			}
		}
	}
	return true
}

// Executed is Ops for the branches that ran, with the results in t's response.
func (t *TxnRequest) Executed(resp *TxnResponse) iter.Seq2[*Op, *Result] {
	return func(yield func(*Op, *Result) bool) { t.eachExecuted(resp, yield) }
}

func (t *TxnRequest) eachExecuted(resp *TxnResponse, yield func(*Op, *Result) bool) bool {
	ops := t.Failure
	if resp.Succeeded {
		ops = t.Success
	}
	for i := range ops {
		op, result := &ops[i], &resp.Results[i]
		if op.Txn != nil && !op.Txn.eachExecuted(result.Txn, yield) || !yield(op, result) {
			return false
		}
	}
	return true
}
