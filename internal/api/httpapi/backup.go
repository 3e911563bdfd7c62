package httpapi

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/backup/online"
	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// backupAPI serves backups, and the restores of tenants.
type backupAPI struct {
	*api
	service *online.Service
}

func (a *backupAPI) backupRoutes() []route {
	return []route{
		{"/v1/backup", inTenant, []method{{"GET", a.orAt(0, a.backup)}}},
		{tenantRoute + "{id}/restore", inPath, []method{{"POST", a.restoreTenant}}},
		{tenantRoute + "{id}/rewind", inPath, []method{{"POST", a.rewindTenant}}},
	}
}

// backup handles GET /v1/backup.
func (a *backupAPI) backup(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "revision")
	req := online.BackupRequest{
		Revision: q.revision("revision"), Whole: r.Header.Get(kvjson.TenantHeader) == "",
		Anonymous: r.Header.Get(kvjson.ReadsOwner) == "true",
	}
	if q.err != nil {
		return q.err
	}
	ctx, end, err := a.beginJob(r)
	if err != nil {
		return err
	}
	defer end()
	setRevision(w.Header(), a.lastSeen(r))
	out := &download{w: w}
	if err = a.service.Backup(ctx, out, req); err == nil || !out.begun {
		return err
	}
	a.log.Warn("a backup ends early", "err", err)
	if !strings.Contains(r.Header.Get("TE"), "trailers") {
		panic(http.ErrAbortHandler) // or the client would take the file for complete
	}
	w.Header().Set(kvjson.ErrorTrailer, err.Error())
	return nil
}

// download is a response of any length. It sends the header with the first bytes.
type download struct {
	w     http.ResponseWriter
	begun bool
}

// Write implements io.Writer.
func (d *download) Write(p []byte) (int, error) {
	if header := d.w.Header(); !d.begun {
		d.begun = true
		header.Set("Content-Type", "application/octet-stream")
		header.Set("Trailer", kvjson.ErrorTrailer)
	}
	return d.w.Write(p)
}

// uploadSilenceMax outlasts the retries of a client that reads from a bucket.
const uploadSilenceMax = 2 * time.Minute

// upload is a request body of any length.
type upload struct {
	body  io.Reader
	rc    *http.ResponseController
	begun bool
}

// Read implements io.Reader.
func (u *upload) Read(p []byte) (int, error) {
	u.begun = true
	_ = u.rc.SetReadDeadline(time.Now().Add(uploadSilenceMax)) // fails only without a connection
	defer func() { _ = u.rc.SetReadDeadline(time.Time{}) }()
	return u.body.Read(p)
}

// restoreTenant handles POST /v1/tenants/{id}/restore.
func (a *backupAPI) restoreTenant(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "from_tenant", "quota_bytes", "bump_revision", "user")
	opts := online.RestoreOptions{
		QuotaBytes: q.number("quota_bytes", kv.TenantQuotaMax),
		Users:      q.values["user"],
	}
	if bump := q.values.Get("bump_revision"); bump == "auto" {
		opts.Force = true
	} else if bump != "" {
		opts.Bump = new(kv.Revision(q.number("bump_revision", int64(kv.BumpMax))))
		opts.Force = *opts.Bump != 0
	}
	name, err := nameOf(r, tenantRoute)
	if err = cmp.Or(err, q.err); err != nil {
		return err
	}
	in := &upload{body: r.Body, rc: http.NewResponseController(w)}
	name = strings.TrimSuffix(name, "/restore")
	src, err := a.service.Load(r.Context(), name, q.values.Get("from_tenant"), in)
	if err != nil {
		if in.begun { // most clients read the answer only after they have sent everything
			_, _ = io.Copy(io.Discard, in)
		}
		return err
	}
	defer src.Close()
	return a.runJob(w, r, func(ctx context.Context, _ *inspect.Progress) (jobReport, error) {
		return a.restore(ctx, r, src, opts)
	})
}

// rewindTenant handles POST /v1/tenants/{id}/rewind.
func (a *backupAPI) rewindTenant(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "revision", "at")
	rev, at := q.revision("revision"), time.Time{}
	name, err := nameOf(r, tenantRoute)
	switch err = cmp.Or(err, q.err); {
	case err != nil:
	case r.ContentLength != 0 || q.values.Has("at") == (rev != 0):
		err = kv.Invalid("a rewind needs either ?revision= or ?at=, and no body")
	case rev == 0:
		at, err = parseAt(q.values.Get("at"), a.service.Now().UTC())
	}
	if err != nil {
		return err
	}
	return a.runJob(w, r, func(ctx context.Context, _ *inspect.Progress) (jobReport, error) {
		src, err := a.service.LoadPast(ctx, strings.TrimSuffix(name, "/rewind"), rev, at)
		if err != nil {
			return nil, err
		}
		defer src.Close()
		return a.restore(ctx, r, src, online.RestoreOptions{})
	})
}

func (a *backupAPI) restore(
	ctx context.Context, r *http.Request, src *online.Source, opts online.RestoreOptions,
) (jobReport, error) {
	done, err := a.service.Restore(ctx, src, opts)
	if err != nil {
		return nil, userProblem(err)
	}
	return restoreReport{done, a.lastSeen(r)}, nil
}

type restoreReport struct {
	*kvjson.RestoredTenant
	seen kv.Revision
}

// CurrentRevision implements jobReport, with the revision of the caller's own tenant.
func (r restoreReport) CurrentRevision() kv.Revision { return r.seen }
