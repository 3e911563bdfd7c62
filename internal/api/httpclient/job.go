package httpclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/timeline"
)

// ComparePath is that of the job that compares all replicas.
const ComparePath = "/v1/compare"

// Job is a request that may take any time, such as one to /v1/du or /v1/undo.
type Job struct {
	Method, Path string
	Query        url.Values
	// Once is true unless the job is idempotent. It then goes to no other node once it is sent.
	Once bool
	// Body may be nil. It needs Once. SilenceMax counts only from the node's first answer then.
	Body io.Reader
	// SilenceMax is how long a node may send nothing. A live one reports several times a second.
	SilenceMax time.Duration
	Progress   func(kvjson.JobProgress)
}

// Run decodes the report of a job into result. If a node fails, it starts again at the next one.
func (c *Client) Run(ctx context.Context, job Job, result any) error {
	err := c.eachEndpoint(ctx, func(to *url.URL) (bool, error) {
		err := c.runAt(ctx, to, &job, result)
		if next, ok := errors.AsType[*tryNextError](err); ok && job.Once &&
			!errors.Is(err, ErrUnreachable) {
			err = next.error
		}
		return true, err
	})
	return err
}

func (c *Client) runAt(ctx context.Context, to *url.URL, job *Job, result any) error {
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(job.SilenceMax, func() { cancel(ErrNoAnswer) })
	defer silent.Stop()
	call := &call{method: job.Method, path: job.Path, query: job.Query, writes: job.Once}
	req, err := c.newRequest(attempt, to, call)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", kvjson.NDJSONType)
	if job.Body != nil {
		req.Body, req.GetBody, req.ContentLength = io.NopCloser(job.Body), nil, -1
		silent.Stop()
	}
	resp, err := c.begin(ctx, to, call, req, job.Method == http.MethodGet)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	for lines := json.NewDecoder(resp.Body); ; silent.Reset(job.SilenceMax) {
		var report json.RawMessage
		line := kvjson.JobLine{Result: &report}
		switch err := lines.Decode(&line); {
		case err != nil:
			return lost(ctx, to, call, true, err)
		case line.Error != nil:
			err = cmp.Or(line.Error.Err(), errors.New(cmp.Or(line.Error.Detail, line.Error.Title)))
			if line.Error.Status == http.StatusServiceUnavailable {
				return &tryNextError{err}
			}
			return err
		case report != nil:
			return json.Unmarshal(report, result)
		case line.Progress != nil && job.Progress != nil:
			job.Progress(*line.Progress)
		}
	}
}

// begin sends the request of a call, and returns a successful response. The caller closes its body.
// repeats is as for roundTrip.
func (c *Client) begin(
	ctx context.Context, to *url.URL, call *call, req *http.Request, repeats bool,
) (*http.Response, error) {
	sent := false
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent = true }}
	req = req.WithContext(httptrace.WithClientTrace(req.Context(), trace))
	resp, err := c.roundTrip(req, to, repeats)
	switch {
	case err != nil:
		return nil, lost(ctx, to, call, sent, err)
	case resp.StatusCode == http.StatusOK:
		return resp, nil
	}
	defer resp.Body.Close()
	got := &reply{status: resp.StatusCode, header: resp.Header, endpoint: to}
	got.body, _ = io.ReadAll(io.LimitReader(resp.Body, replyBytesMax)) // the status suffices
	return nil, got.failure(call)
}

// RevisionAt returns the cluster's revision at a time, as notation.Time reads it on the node.
func (c *Client) RevisionAt(
	ctx context.Context, keys kv.Range, at string,
) (m timeline.Moment, err error) {
	call := &call{method: http.MethodGet, path: "/v1/revision", query: RangeQuery(keys)}
	call.query.Set("at", at)
	got, err := c.do(ctx, call)
	if err == nil {
		err = got.decode(call, &m)
	}
	return m, err
}

// RangeQuery returns the parameters for a range of keys.
func RangeQuery(keys kv.Range) url.Values {
	query := url.Values{}
	if len(keys.Start) > 0 {
		query.Set("start", string(keys.Start))
	}
	if keys.End != nil {
		query.Set("end", string(keys.End))
	}
	return query
}
