package httpclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// Job is an idempotent request that may take any time: one to /v1/du, /v1/history or /v1/undo.
type Job struct {
	Method, Path string
	Query        url.Values
	// SilenceMax is how long a node may send nothing. A live one reports several times a second.
	SilenceMax time.Duration
	Progress   func(kvjson.JobProgress)
}

// Run decodes the report of a job into result. If a node fails, it starts again at the next one.
func (c *Client) Run(ctx context.Context, job Job, result any) error {
	return explainOld(c.eachEndpoint(ctx, func(to *url.URL) (bool, error) {
		return true, c.runAt(ctx, to, &job, result)
	}))
}

func (c *Client) runAt(ctx context.Context, to *url.URL, job *Job, result any) error {
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(job.SilenceMax, func() { cancel(ErrNoAnswer) })
	defer silent.Stop()
	call := &call{method: job.Method, path: job.Path, query: job.Query}
	req, err := c.newRequest(attempt, to, call)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", kvjson.NDJSONType)
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return lost(ctx, to, call, false, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		got := &reply{status: resp.StatusCode, header: resp.Header, endpoint: to}
		got.body, _ = io.ReadAll(io.LimitReader(resp.Body, replyBytesMax)) // the status suffices
		return got.failure(call)
	}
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
		case line.Progress != nil:
			job.Progress(*line.Progress)
		}
	}
}

// RevisionAt returns the cluster's revision at a time, as notation.Time reads it on the node.
func (c *Client) RevisionAt(ctx context.Context, at string) (m timeline.Moment, err error) {
	call := &call{method: http.MethodGet, path: "/v1/revision", query: url.Values{"at": {at}}}
	got, err := c.do(ctx, call)
	switch {
	case err == nil:
		err = got.decode(call, &m)
	case got != nil && got.status == http.StatusMethodNotAllowed:
		err = errNoRoute
	}
	return m, explainOld(err)
}

// explainOld names the cause of a missing route.
func explainOld(err error) error {
	if errors.Is(err, errNoRoute) {
		return kv.Because(err, "the node has an earlier version of Miruvor, which has no du, "+
			"history, undo and --at")
	}
	return err
}
