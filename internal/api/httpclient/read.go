package httpclient

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// pageKeysMax is the largest page that a node sends.
const pageKeysMax = 10_000

// txnPageBytes is the size of a page that is read by a transaction.
const txnPageBytes = 2 << 20

// Range implements kv.Store. A range that is longer than a page of the API
// takes several requests, all at the revision of the first.
func (c *Client) Range(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	if isPlainRead(&req) {
		return c.readKey(ctx, &req)
	}
	pages := pages{client: c, req: &req}
	for isFirst := true; isFirst || pages.wanted(); isFirst = false {
		if err := pages.next(ctx); err != nil {
			return kv.RangeResponse{}, err
		}
	}
	return pages.all, nil
}

// isPlainRead reports whether req reads the value of one key.
func isPlainRead(req *kv.RangeRequest) bool {
	return kvjson.IsPoint(req.Range) && len(req.Start) <= kv.ShortKeyBytes &&
		!req.KeysOnly && !req.CountOnly && !req.WantCount &&
		req.Limit >= 0 && req.BytesMax >= 0
}

func (c *Client) readKey(
	ctx context.Context, req *kv.RangeRequest,
) (kv.RangeResponse, error) {
	call := &call{method: http.MethodGet, path: keyPath(req.Start), query: readOptions(req)}
	got, err := c.do(ctx, call)
	if got != nil && isKeyNotFound(got, err) {
		return kv.RangeResponse{Revision: got.revision()}, nil
	}
	if err != nil {
		return kv.RangeResponse{}, err
	}
	mod, err := strconv.ParseInt(strings.Trim(got.header.Get(kvjson.ETag), `"`), 10, 64)
	if err != nil {
		return kv.RangeResponse{}, fmt.Errorf("answer of %s: ETag: %w", got.endpoint.Host, err)
	}
	return kv.RangeResponse{
		Revision: got.revision(),
		KVs: []kv.KeyValue{{
			Key:            bytes.Clone(req.Start),
			Value:          got.body,
			CreateRevision: kv.Revision(got.number(kvjson.CreateRevision)),
			ModRevision:    kv.Revision(mod),
			Version:        got.number(kvjson.Version),
			Lease:          kv.LeaseID(got.number(kvjson.Lease)),
		}},
	}, nil
}

// readOptions returns the query parameters common to all reads.
func readOptions(req *kv.RangeRequest) url.Values {
	query := url.Values{}
	if req.Revision != 0 {
		query.Set("revision", strconv.FormatInt(int64(req.Revision), 10))
	}
	if req.Serializable {
		query.Set("consistency", "serializable")
	}
	return query
}

// pages collects the pages of a range.
type pages struct {
	client *Client
	req    *kv.RangeRequest
	all    kv.RangeResponse
	// bytes is the size of all keys and values.
	bytes int
	// at is the revision of all pages, once the first has come.
	at kv.Revision
}

// query returns that of the next page, which has a range.
func (p *pages) query(rest kv.Range) url.Values {
	query := readOptions(&kv.RangeRequest{
		Revision: cmp.Or(p.at, p.req.Revision), Serializable: p.req.Serializable,
	})
	keys := kvjson.Bounds(rest)
	if len(keys.Start) > 0 {
		query.Set("start", string(keys.Start))
	}
	if keys.End != nil {
		query.Set("end", string(keys.End))
	}
	query.Set("limit", strconv.Itoa(p.limit()))
	if p.req.BytesMax != 0 {
		query.Set("bytes_max", strconv.Itoa(p.req.BytesMax-p.bytes))
	}
	for name, set := range map[string]bool{
		"keys_only":  p.req.KeysOnly,
		"count_only": p.req.CountOnly,
		"count":      p.req.WantCount && p.at == 0,
		"reverse":    p.req.Reverse,
	} {
		if set {
			query.Set(name, "true")
		}
	}
	return query
}

// limit is how many keys the next page may have.
func (p *pages) limit() int {
	if p.req.Limit == 0 {
		return pageKeysMax
	}
	return min(p.req.Limit-len(p.all.KVs), pageKeysMax)
}

// wanted reports whether another page is needed.
func (p *pages) wanted() bool {
	return p.all.More && (p.req.Limit == 0 || len(p.all.KVs) < p.req.Limit) && !p.full()
}

// full reports whether the answer has reached its bound in bytes.
func (p *pages) full() bool {
	return p.req.BytesMax > 0 && p.bytes >= p.req.BytesMax
}

// rest returns the keys after those that were read.
func (p *pages) rest() kv.Range {
	rest := p.req.Range
	switch n := len(p.all.KVs); {
	case n == 0:
	case p.req.Reverse:
		rest.End = p.all.KVs[n-1].Key
	default:
		rest.Start = kv.PointRange(p.all.KVs[n-1].Key).End
	}
	return rest
}

func fitsURL(keys kv.Range) bool {
	return max(len(keys.Start), len(keys.End)) <= kv.ShortKeyBytes+1
}

// fetchByTxn reads a page by a transaction, which has its keys in the body.
func (p *pages) fetchByTxn(ctx context.Context, keys kv.Range) error {
	req := *p.req
	req.Range, req.Revision, req.Limit = keys, cmp.Or(p.at, req.Revision), p.limit()
	req.BytesMax, req.Select = txnPageBytes, nil
	resp, err := p.client.Txn(ctx, kv.TxnRequest{Success: []kv.Op{{Range: &req}}})
	if err != nil {
		return err
	}
	p.add(resp.Results[0].Range, resp.Revision)
	return nil
}

// next reads a page.
func (p *pages) next(ctx context.Context) error {
	rest := p.rest()
	if !fitsURL(rest) {
		return p.fetchByTxn(ctx, rest)
	}
	got, err := p.client.do(ctx, &call{
		method: http.MethodGet, path: "/v1/kv", query: p.query(rest), holds: p.req.Hold,
		accepts: kvjson.ProtobufType,
	})
	if err != nil {
		return err
	}
	page, err := got.page()
	if err != nil {
		return fmt.Errorf("answer of %s: %w", got.endpoint.Host, err)
	}
	p.add(&page, got.revision())
	return nil
}

// add takes a page, and the revision of its response.
func (p *pages) add(page *kv.RangeResponse, rev kv.Revision) {
	if p.at == 0 {
		p.at, p.all.Revision, p.all.Count = cmp.Or(p.req.Revision, rev), rev, page.Count
	}
	p.all.More = page.More && len(page.KVs) > 0
	p.all.KVs = slices.Grow(p.all.KVs, len(page.KVs))
	for i, pair := range page.KVs {
		if p.full() && i > 0 {
			p.all.More = true
			break
		}
		p.bytes += len(pair.Key) + len(pair.Value)
		p.all.KVs = append(p.all.KVs, pair)
	}
}

// Scan yields the keys of req one by one, any number of them, all at one revision, and
// reads them page by page. An error ends it. The caller owns the keys.
func (c *Client) Scan(
	ctx context.Context, req kv.RangeRequest,
) iter.Seq2[kv.KeyValue, error] {
	return func(yield func(kv.KeyValue, error) bool) {
		left := req.Limit
		for {
			page := req
			page.Limit = left
			one := pages{client: c, req: &page}
			if err := one.next(ctx); err != nil {
				yield(kv.KeyValue{}, err)
				return
			}
			resp := one.all
			for _, pair := range resp.KVs {
				if !yield(pair, nil) {
					return
				}
			}
			left = max(left-len(resp.KVs), 0)
			if !resp.More || (req.Limit > 0 && left == 0) {
				return
			}
			if req.Revision == 0 {
				req.Revision = resp.Revision
			}
			last := resp.KVs[len(resp.KVs)-1].Key
			if req.Reverse {
				req.End = last
			} else {
				req.Start = kv.PointRange(last).End
			}
		}
	}
}

// Status implements kv.Store. It returns the status of the endpoint that worked last.
func (c *Client) Status(ctx context.Context) (kv.Status, error) {
	call := &call{method: http.MethodGet, path: "/v1/status"}
	var j kvjson.Status
	if err := c.doJSON(ctx, call, &j); err != nil {
		return kv.Status{}, err
	}
	return j.Decode()
}
