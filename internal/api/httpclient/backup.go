package httpclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// ErrBrokenOff means that a node has sent only a part of a backup. Another attempt may succeed.
var ErrBrokenOff = errors.New("the backup broke off")

// backupSilenceMax outlasts a node's retries at a tenant without a leader.
const backupSilenceMax = time.Minute

// Backup passes to read the backup that a node writes: of the client's tenant as of a revision, 0
// for now, and of all others if root has chosen none.
func (c *Client) Backup(ctx context.Context, at kv.Revision, read func(io.Reader) error) error {
	call := &call{
		method: http.MethodGet, path: "/v1/backup",
		query: readOptions(&kv.RangeRequest{Revision: at}),
	}
	return c.eachEndpoint(ctx, func(to *url.URL) (bool, error) {
		err := c.backupAt(ctx, to, call, read)
		return !errors.Is(err, ErrBrokenOff), err
	})
}

func (c *Client) backupAt(
	ctx context.Context, to *url.URL, call *call, read func(io.Reader) error,
) error {
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(backupSilenceMax, func() { cancel(ErrNoAnswer) })
	defer silent.Stop()
	req, err := c.newRequest(attempt, to, call)
	if err != nil {
		return err
	}
	req.Header.Set("TE", "trailers")
	req.Header.Set(kvjson.ReadsOwner, "history")
	resp, err := c.begin(ctx, to, call, req, false)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return read(backupBody{resp, silent})
}

type backupBody struct {
	resp   *http.Response
	silent *time.Timer
}

// Read implements io.Reader.
func (b backupBody) Read(p []byte) (int, error) {
	b.silent.Reset(backupSilenceMax)
	defer b.silent.Stop()
	n, err := b.resp.Body.Read(p)
	if cause := b.resp.Trailer.Get(kvjson.ErrorTrailer); cause != "" {
		err = errors.New(cause)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %v", ErrBrokenOff, err)
	}
	return n, err
}

// TenantJob returns the job for an action on a tenant: restore or rewind.
func TenantJob(name, action string, query url.Values) Job {
	path := named(tenantsPath, name) + "/" + action
	return Job{Method: http.MethodPost, Path: path, Query: query, Once: true}
}
