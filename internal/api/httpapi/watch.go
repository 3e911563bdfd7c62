package httpapi

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// watchRoute is the path of new watches. Below it, a path that ends with progressSuffix
// requests progress of a running watch.
const (
	watchRoute     = "/v1/watch"
	progressSuffix = "/progress"
)

// eventStreamType is the media type of server-sent events.
const eventStreamType = "text/event-stream"

// lastEventID is the header with which an EventSource resumes, in canonical form.
const lastEventID = "Last-Event-Id"

// The limits of a watch's progress interval.
const (
	progressIntervalMin = 100 * time.Millisecond
	progressIntervalMax = time.Hour
)

// watchRequest has the parameters of a watch.
type watchRequest struct {
	kv.WatchRequest
	// progressInterval is the time without events after which progress is sent; 0 is
	// never.
	progressInterval time.Duration
	ndjson           bool
	// resumed means that the client resumes after an event that it names.
	resumed bool
}

// watchAPI serves watches.
type watchAPI struct {
	*api
	// streams has the running watches: each kv.WatchStream by its name.
	streams sync.Map
}

// watch is GET /v1/watch: changes as server-sent events or as NDJSON, until the client
// leaves. The header is sent once the watch exists, so that an earlier error has its
// own status code, or the form that an EventSource needs.
func (a *watchAPI) watch(w http.ResponseWriter, r *http.Request) error {
	req, err := a.parseWatch(r)
	if err != nil {
		return err
	}
	ctx, stop := a.untilDrained(r.Context())
	defer stop()
	fromNow := req.From == 0
	stream, at, err := a.openWatch(ctx, r, &req.WatchRequest)
	if err != nil && isEventSource(r.Header) && !req.ndjson {
		return a.postpone(w, r, err)
	}
	if err != nil {
		return err
	}
	defer stream.Close()
	a.recordRevision(w, r, at)
	name := rand.Text()
	a.streams.Store(name, stream)
	defer a.streams.Delete(name)
	w.Header()[kvjson.Watch] = []string{name}
	beginStream(w, req.ndjson)
	if r.Method == http.MethodHead {
		return nil
	}
	a.metrics.watches.Inc()
	defer a.metrics.watches.Dec()
	return newWatcher(a.api, w, stream, &req).run(ctx, r, fromNow)
}

// openWatch creates the watch, from now on if req has no start revision. It returns the
// revision of beforeWatch.
func (a *watchAPI) openWatch(
	ctx context.Context, r *http.Request, req *kv.WatchRequest,
) (kv.WatchStream, kv.Revision, error) {
	at, err := a.beforeWatch(r, req)
	if err != nil {
		return nil, 0, err
	}
	if req.From == 0 {
		req.From = at + 1
	}
	stream, err := a.streamOf(ctx, req)
	return stream, at, err
}

// streamOf opens a stream with one watch.
func (a *watchAPI) streamOf(ctx context.Context, req *kv.WatchRequest) (kv.WatchStream, error) {
	stream, err := a.store.Watch(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := stream.Add(*req); err != nil {
		stream.Close()
		return nil, err
	}
	return stream, nil
}

// askProgress is POST /v1/watch/{name}/progress: the watch sends progress once it has
// sent all events up to now.
func (a *watchAPI) askProgress(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	path := r.URL.Path
	name := path[len(watchRoute)+1 : len(path)-len(progressSuffix)]
	stream, ok := a.streams.Load(name)
	if !ok {
		return problemError{kvjson.WatchNotFound.New(
			"it has ended, or another node serves it")}
	}
	stream.(kv.WatchStream).Progress()
	setRevision(w.Header(), a.lastSeen(r))
	w.WriteHeader(http.StatusAccepted)
	return nil
}

// parseWatch reads the query and the header of a watch.
func (a *watchAPI) parseWatch(r *http.Request) (watchRequest, error) {
	q := parseQuery(r, "key", "prefix", "start", "end", "revision", "prev", "filter", "progress")
	req := watchRequest{
		WatchRequest: kv.WatchRequest{
			Range:  q.keys(),
			From:   q.revision("revision"),
			PrevKV: q.flag("prev"),
		},
		progressInterval: q.duration("progress", progressIntervalMin, progressIntervalMax),
		ndjson:           wantsNDJSON(r.Header, eventStreamType),
	}
	for filter := range strings.SplitSeq(q.values.Get("filter"), ",") {
		switch filter {
		case "":
		case "noput":
			req.NoPut = true
		case "nodelete":
			req.NoDelete = true
		default:
			q.fail("filter is %q, it must be noput, nodelete, or both with a comma", filter)
		}
	}
	if last, given := r.Header[lastEventID]; given {
		id, err := strconv.ParseInt(last[0], 10, 64)
		if err != nil || id < 0 || id >= int64(kv.RevisionMax) {
			q.fail("Last-Event-ID is %q, it must be the id of an event", last[0])
		}
		// The revision of a progress message may be below the start of the watch.
		req.From = max(req.From, kv.Revision(id)+1)
		req.resumed = true
	}
	if q.err != nil {
		return req, q.err
	}
	return req, a.limits.CheckWatch(&req.WatchRequest)
}

// beforeWatch returns the current revision, or a slightly earlier one if the watch
// starts in the future. It refuses a watch from a compacted revision, and an invalid
// one.
func (a *watchAPI) beforeWatch(r *http.Request, req *kv.WatchRequest) (kv.Revision, error) {
	key := req.Start
	if len(key) == 0 {
		key = []byte{0}
	}
	probe := kv.RangeRequest{
		Range:    kv.PointRange(key[:min(len(key), a.limits.KeyBytesMax)]),
		Revision: req.From,
		KeysOnly: true,
	}
	resp, err := a.store.Range(r.Context(), probe)
	switch {
	case errors.Is(err, kv.ErrFutureRevision):
		return a.lastSeen(r), nil
	case errors.Is(err, kv.ErrCompacted):
		p := kvjson.KindOf(err).New(err.Error())
		p.Compacted = a.oldest(r.Context(), req)
		return 0, problemError{p}
	}
	return resp.Revision, err
}

// oldest returns the oldest revision from which a refused watch could start instead, or
// 0 if unknown.
func (a *watchAPI) oldest(ctx context.Context, req *kv.WatchRequest) kv.Revision {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	stream, err := a.streamOf(ctx, req)
	if err != nil {
		return 0
	}
	defer stream.Close()
	for {
		resp, err := stream.Next(ctx)
		if err != nil || resp.Compacted != 0 {
			return resp.Compacted
		}
	}
}

// untilDrained returns ctx, canceled with kv.ErrStopped once the server shuts down.
func (a *watchAPI) untilDrained(ctx context.Context) (drained context.Context, stop func()) {
	drained, cancel := context.WithCancelCause(ctx)
	leave := context.AfterFunc(a.draining, func() { cancel(kv.ErrStopped) })
	return drained, func() {
		leave()
		cancel(nil)
	}
}

// beginStream sends the header of a watch.
func beginStream(w http.ResponseWriter, ndjson bool) {
	header := w.Header()
	header["Content-Type"] = []string{eventStreamType}
	if ndjson {
		header["Content-Type"] = []string{kvjson.NDJSONType}
	}
	header["X-Content-Type-Options"] = noSniff
	// Some proxies buffer responses unless told not to.
	header["X-Accel-Buffering"] = []string{"no"}
	w.WriteHeader(http.StatusOK)
	// If this fails, the next write does, too.
	_ = http.NewResponseController(w).Flush()
}

// duration returns 0 if name is not given, otherwise a duration from least to most.
func (q *query) duration(name string, least, most time.Duration) time.Duration {
	if !q.values.Has(name) || q.err != nil {
		return 0
	}
	value := q.values.Get(name)
	d, err := time.ParseDuration(value)
	if err != nil || d < least || d > most {
		q.fail("%s is %q, it must be a duration from %v to %v", name, value, least, most)
		return 0
	}
	return d
}
