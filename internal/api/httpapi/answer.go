package httpapi

import (
	"net/http"
	"strconv"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Header values that never change; net/http does not write to them.
var (
	bytesType = []string{kvjson.BytesType}
	noSniff   = []string{"nosniff"}
	noStore   = []string{"no-store"}
)

// answer writes a whole response.
func answer(w http.ResponseWriter, r *http.Request, code int, mediaType string, body []byte) {
	header := w.Header()
	header["Content-Type"] = []string{mediaType}
	header["Content-Length"] = []string{strconv.Itoa(len(body))}
	header["X-Content-Type-Options"] = noSniff
	w.WriteHeader(code)
	if r.Method != http.MethodHead {
		// If this fails, the client is gone.
		_, _ = w.Write(body)
	}
}

func setRevision(header http.Header, revision kv.Revision) {
	header[kvjson.Revision] = []string{strconv.FormatInt(int64(revision), 10)}
}

// recordRevision sets the revision of a response, and remembers the highest one of the default
// tenant.
func (a *api) recordRevision(w http.ResponseWriter, r *http.Request, revision kv.Revision) {
	setRevision(w.Header(), revision)
	if auth.BoundShard(r.Context()) == kv.DefaultTenant {
		a.seen.Raise(revision)
	}
}

// lastSeen returns the highest revision of all responses, or else the node's own latest
// one. It is that of the caller's tenant, and 0 if that is unknown.
func (a *api) lastSeen(r *http.Request) kv.Revision {
	ctx, known := a.users.AsNodeInTenant(r.Context())
	if !known {
		return 0
	}
	seen := a.seen.Get()
	if tenant := auth.BoundShard(ctx); tenant != kv.DefaultTenant {
		seen = a.meter.Revision(tenant)
	}
	if seen != 0 {
		return seen
	}
	status, err := a.store.Status(ctx)
	if err != nil {
		return 0
	}
	return status.Revision
}

// describeKey sets the headers with a key's metadata. The values share one allocation, as
// this runs for every read.
func describeKey(header http.Header, pair *kv.KeyValue) {
	values := [4]string{
		etag(pair.ModRevision),
		strconv.FormatInt(int64(pair.CreateRevision), 10),
		strconv.FormatInt(pair.Version, 10),
	}
	header[kvjson.ETag] = values[0:1:1]
	header[kvjson.CreateRevision] = values[1:2:2]
	header[kvjson.Version] = values[2:3:3]
	if pair.Lease != 0 {
		values[3] = leaseText(pair.Lease)
		header[kvjson.Lease] = values[3:4:4]
	}
}

// etag returns the entity tag of a key's version.
func etag(mod kv.Revision) string {
	b := make([]byte, 0, 20)
	b = append(b, '"')
	b = strconv.AppendInt(b, int64(mod), 10)
	return string(append(b, '"'))
}
