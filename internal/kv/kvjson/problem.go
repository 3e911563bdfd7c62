package kvjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv"
)

// ProblemType is the media type of a problem document (RFC 9457).
const ProblemType = "application/problem+json"

// problemDocs is the URL prefix of a problem's type. Clients may compare it, so it never changes.
const problemDocs = "https://github.com/miruvor/miruvor/blob/main/docs/http-api.md#"

// Problem is the JSON body of an error response.
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	// Detail is the text of the error: the field and the bound, say.
	Detail string `json:"detail,omitempty"`
	// Instance is the path of the request.
	Instance string `json:"instance,omitempty"`
	// Code names the kind of error for programs; it never changes.
	Code string `json:"code"`
	// Uncertain is true if a write may or may not take effect. Otherwise it has not and
	// never will.
	Uncertain bool `json:"uncertain,omitempty"`
	// Compacted, for a watch from a compacted revision, is the oldest revision that can
	// be watched.
	Compacted kv.Revision `json:"compacted,omitempty"`
}

// Kind is a kind of problem.
type Kind struct {
	Code   string
	Status int
	// Title describes the kind. It defaults to Err's text.
	Title string
	// Err is the sentinel error of the kind; nil if the problem comes from the API, not
	// from the store.
	Err error
	// RetryAfterSeconds, if not zero, is the value for the Retry-After header.
	RetryAfterSeconds int
}

// Kinds of problems that only the API has.
var (
	PreconditionFailed = Kind{
		Code: "precondition_failed", Status: http.StatusPreconditionFailed,
		Title: "the key is not as If-Match or If-None-Match wants it",
	}
	RouteNotFound = Kind{
		Code: "route_not_found", Status: http.StatusNotFound, Title: "there is no such route",
	}
	WatchNotFound = Kind{
		Code: "watch_not_found", Status: http.StatusNotFound,
		Title: "there is no such watch on this node",
	}
	UserNotFound = Kind{
		Code: "user_not_found", Status: http.StatusNotFound, Title: "there is no such user",
	}
	RoleNotFound = Kind{
		Code: "role_not_found", Status: http.StatusNotFound, Title: "there is no such role",
	}
	TenantExists = Kind{
		Code: "tenant_exists", Status: http.StatusConflict, Title: "the tenant exists already",
	}
	AuthRefused = Kind{
		Code: "auth_refused", Status: http.StatusConflict,
		Title: "the users and roles do not allow this change",
	}
	MethodNotAllowed = Kind{
		Code: "method_not_allowed", Status: http.StatusMethodNotAllowed,
		Title: "the route does not have this method",
	}
	RangeNotSatisfiable = Kind{
		Code: "range_not_satisfiable", Status: http.StatusRequestedRangeNotSatisfiable,
		Title: "the value has none of the bytes that Range asks for",
	}
	UnsupportedEncoding = Kind{
		Code: "unsupported_encoding", Status: http.StatusUnsupportedMediaType,
		Title: "the body of the request is compressed",
	}
	CrossSite = Kind{
		Code: "cross_site", Status: http.StatusForbidden,
		Title: "a web page of another site sent this request",
	}
	Internal = Kind{
		Code: "internal", Status: http.StatusInternalServerError, Title: "internal error",
	}
)

// kinds is the only table from sentinel errors to responses. The first match counts, so
// an error with ErrUncertain stays uncertain whatever else it wraps.
var kinds = []Kind{
	{Code: "uncertain", Status: 503, Err: kv.ErrUncertain},
	{Code: "invalid", Status: 400, Err: kv.ErrInvalid},
	{Code: "too_large", Status: 413, Err: kv.ErrTooLarge},
	{Code: "too_many_operations", Status: 400, Err: kv.ErrTooManyOps},
	{Code: "duplicate_key", Status: 400, Err: kv.ErrDuplicateKey},
	{Code: "key_not_found", Status: 404, Err: kv.ErrKeyNotFound},
	{Code: "compacted", Status: 410, Err: kv.ErrCompacted},
	{Code: "future_revision", Status: 400, Err: kv.ErrFutureRevision},
	{Code: "conflict", Status: 409, Err: kv.ErrConflict, RetryAfterSeconds: 1},
	{Code: "lease_not_found", Status: 404, Err: kv.ErrLeaseNotFound},
	{Code: "lease_exists", Status: 409, Err: kv.ErrLeaseExists},
	{Code: "lease_ttl_too_large", Status: 400, Err: kv.ErrLeaseTTLTooLarge},
	{Code: "no_space", Status: 507, Err: kv.ErrNoSpace},
	{Code: "fenced", Status: 409, Err: kv.ErrFenced},
	{Code: "not_leader", Status: 409, Err: kv.ErrNotLeader},
	{Code: "bad_transferee", Status: 400, Err: kv.ErrBadTransferee},
	{Code: "node_not_found", Status: 404, Err: kv.ErrNodeNotFound},
	{Code: "node_exists", Status: 409, Err: kv.ErrNodeExists},
	{Code: "tenant_not_found", Status: 404, Err: kv.ErrTenantNotFound},
	{Code: "tenant_lost", Status: 500, Err: kv.ErrTenantLost},
	{Code: "unfinished", Status: 503, Err: kv.ErrUnfinished, RetryAfterSeconds: 1},
	{Code: "no_leader", Status: 503, Err: kv.ErrNoLeader, RetryAfterSeconds: 1},
	{Code: "timeout", Status: 504, Err: kv.ErrTimeout},
	{Code: "unauthenticated", Status: 401, Err: kv.ErrUnauthenticated},
	{Code: "permission_denied", Status: 403, Err: kv.ErrPermissionDenied},
	{Code: "too_many_requests", Status: 429, Err: kv.ErrTooManyRequests, RetryAfterSeconds: 1},
	{Code: "stopped", Status: 503, Err: kv.ErrStopped},
	{Code: "not_ready", Status: 503, Err: kv.ErrNotReady, RetryAfterSeconds: 1},
	{Code: "corrupt", Status: 500, Err: kv.ErrCorrupt},
}

// Kinds returns all kinds.
func Kinds() []Kind {
	own := []Kind{
		PreconditionFailed, RouteNotFound, WatchNotFound, UserNotFound, RoleNotFound, AuthRefused,
		TenantExists, MethodNotAllowed,
		RangeNotSatisfiable, UnsupportedEncoding, CrossSite, Internal,
	}
	return append(own, kinds...)
}

// KindOf is the kind of the sentinel that err wraps, or Internal.
func KindOf(err error) Kind {
	for _, kind := range kinds {
		if errors.Is(err, kind.Err) {
			return kind
		}
	}
	return Internal
}

// New is a problem of kind k.
func (k Kind) New(detail string) Problem {
	title := k.Title
	if title == "" {
		title = k.Err.Error()
	}
	return Problem{
		Type:   problemDocs + k.Code,
		Title:  title,
		Status: k.Status,
		Detail: detail,
		Code:   k.Code,
		// After an unexpected error, the outcome is unknown.
		Uncertain: k.Code == "uncertain" || k.Code == Internal.Code,
	}
}

// Indented returns p as indented JSON, without HTML escaping.
func (p *Problem) Indented() []byte {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(p); err != nil {
		panic(err) // a struct of strings always has a JSON form
	}
	return body.Bytes()
}

// Err returns the error of the problem: it wraps the sentinel of p's code and has the
// text of p's detail. A code without a sentinel gives nil.
func (p *Problem) Err() error {
	for _, kind := range kinds {
		if kind.Code == p.Code {
			return kv.Because(kind.Err, "%s", cmp.Or(p.Detail, kind.Err.Error()))
		}
	}
	return nil
}
