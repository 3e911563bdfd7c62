package httpclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Txn implements kv.Store. A lone put or delete goes to the key's own route,
// which carries bytes as they are; the rest goes as JSON.
func (c *Client) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if len(req.Compares) == 0 && len(req.Failure) == 0 && len(req.Success) == 1 {
		switch op := req.Success[0]; {
		case op.Put != nil && isPlainPut(op):
			return c.putKey(ctx, op.Put)
		case op.Delete != nil && isPlainDelete(op):
			return c.deleteKey(ctx, op.Delete)
		}
	}
	if lacksRequest(&req) {
		return kv.TxnResponse{}, fmt.Errorf("%w: an operation holds no request", kv.ErrKeyNotFound)
	}
	body, err := kvjson.NewTxn(&req).Marshal()
	if err != nil {
		return kv.TxnResponse{}, fmt.Errorf("encode the transaction: %w", err)
	}
	call := &call{method: http.MethodPost, path: "/v1/txn", body: body, writes: true}
	got, err := c.do(ctx, call)
	if err != nil {
		return kv.TxnResponse{}, err
	}
	var j kvjson.TxnResult
	if err := got.decode(call, &j); err != nil {
		return kv.TxnResponse{}, err
	}
	resp, err := j.Decode()
	if err == nil && !isAnswer(&req, &resp) {
		err = errors.New("its results are not those of the operations")
	}
	if err != nil {
		return resp, fmt.Errorf("%w: answer of %s: %w", kv.ErrUncertain, got.endpoint.Host, err)
	}
	return resp, nil
}

// isAnswer reports whether resp has a result for each operation of the branch that ran.
// Without compares, that must be the success branch.
func isAnswer(req *kv.TxnRequest, resp *kv.TxnResponse) bool {
	ops := req.Success
	if !resp.Succeeded {
		ops = req.Failure
	}
	if !resp.Succeeded && len(req.Compares) == 0 {
		return false
	}
	return slices.EqualFunc(ops, resp.Results, func(op kv.Op, result kv.Result) bool {
		switch {
		case op.Range != nil:
			return result.Range != nil
		case op.Put != nil:
			return result.Put != nil
		case op.Delete != nil:
			return result.Delete != nil
		}
		return result.Txn != nil && isAnswer(op.Txn, result.Txn)
	})
}

// lacksRequest reports whether an operation of req, at any depth, is empty. A store has
// its own error for that, which HTTP does not distinguish from other invalid requests.
func lacksRequest(req *kv.TxnRequest) bool {
	lacks := func(op kv.Op) bool {
		if op.Txn != nil {
			return lacksRequest(op.Txn)
		}
		return op.Range == nil && op.Put == nil && op.Delete == nil
	}
	return slices.ContainsFunc(req.Success, lacks) || slices.ContainsFunc(req.Failure, lacks)
}

// isPlainPut reports whether op only sets a key to a value. A put with an invalid lease
// goes as JSON, so that the store refuses it.
func isPlainPut(op kv.Op) bool {
	put := op.Put
	return op.Range == nil && op.Delete == nil && op.Txn == nil && isRoutable(put.Key) &&
		!put.PrevKV && !put.IgnoreValue && !put.IgnoreLease
}

// isPlainDelete reports whether op deletes one key, and no more.
func isPlainDelete(op kv.Op) bool {
	del := op.Delete
	return op.Range == nil && op.Put == nil && op.Txn == nil && !del.PrevKV &&
		kvjson.IsPoint(del.Range) && isRoutable(del.Start)
}

// isRoutable reports whether key fits into a path.
func isRoutable(key []byte) bool {
	return len(key) > 0 && len(key) <= kv.ShortKeyBytes
}

func (c *Client) putKey(ctx context.Context, put *kv.PutRequest) (kv.TxnResponse, error) {
	call := &call{
		method: http.MethodPut, path: keyPath(put.Key), body: put.Value, writes: true,
	}
	if put.Lease != 0 {
		call.query = url.Values{"lease": {strconv.FormatInt(int64(put.Lease), 10)}}
	}
	got, err := c.do(ctx, call)
	if err != nil {
		return kv.TxnResponse{}, err
	}
	done := &kv.PutResponse{Version: got.number(kvjson.Version)}
	return singleOpResponse(got, kv.Result{Put: done}), nil
}

func (c *Client) deleteKey(ctx context.Context, del *kv.DeleteRequest) (kv.TxnResponse, error) {
	call := &call{method: http.MethodDelete, path: keyPath(del.Start), writes: true}
	got, err := c.do(ctx, call)
	if got != nil && isKeyNotFound(got, err) {
		return singleOpResponse(got, kv.Result{Delete: &kv.DeleteResponse{}}), nil
	}
	if err != nil {
		return kv.TxnResponse{}, err
	}
	return singleOpResponse(got, kv.Result{Delete: &kv.DeleteResponse{Deleted: 1}}), nil
}

// singleOpResponse builds the response of a transaction with one operation.
func singleOpResponse(got *reply, result kv.Result) kv.TxnResponse {
	return kv.TxnResponse{
		Revision: got.revision(), Succeeded: true, Results: []kv.Result{result},
	}
}

// isKeyNotFound reports whether the response says that the key is missing.
func isKeyNotFound(got *reply, err error) bool {
	return got.status == http.StatusNotFound && errors.Is(err, kv.ErrKeyNotFound)
}

// keyPath returns the route of a key. It escapes every slash, so that the key is one
// segment, and dots that a proxy could take for a relative path.
func keyPath(key []byte) string {
	switch string(key) {
	case ".":
		return "/v1/kv/%2E"
	case "..":
		return "/v1/kv/%2E%2E"
	}
	return "/v1/kv/" + url.PathEscape(string(key))
}
