package archive

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// inMemory returns a bucket whose requests go to serve without a socket, so that the time of
// synctest passes. serve also gets the number of the request, from 1.
func inMemory(t *testing.T, serve func(http.ResponseWriter, *http.Request, int)) Archive {
	var requests atomic.Int32
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serve(w, r, int(requests.Add(1)))
	})}
	listener := bufconn.Listen(1 << 16)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	a, err := newBucket("s3://bucket?endpoint=http://127.0.0.1",
		environment(t, "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	a.(*bucket).transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return listener.DialContext(ctx)
	}
	return a
}

// response is how a store answers a request for an object.
type response struct {
	// bytes are sent of the body. If it is negative, not even the header is.
	bytes                         int
	stalls, ignoresRange, isNewer bool
}

// cutWriter sends only the first bytes of a body.
type cutWriter struct {
	http.ResponseWriter
	bytes int
}

func (w cutWriter) Write(p []byte) (int, error) {
	defer w.ResponseWriter.(http.Flusher).Flush()
	return w.ResponseWriter.Write(p[:min(len(p), w.bytes)])
}

const object = "abcdefghijklmnopqrstuvwxyz"

func (how response) serve(w http.ResponseWriter, r *http.Request) {
	if how.ignoresRange {
		r.Header.Del("Range")
	}
	if w.Header().Set("ETag", `"old"`); how.isNewer {
		w.Header().Set("ETag", `"new"`)
	}
	if how.bytes >= 0 {
		http.ServeContent(cutWriter{w, how.bytes}, r, "", day(1), strings.NewReader(object))
	}
	if how.stalls {
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	}
}

func TestDownload(t *testing.T) {
	silent := response{bytes: -1, stalls: true}
	for name, test := range map[string]struct {
		first, later response
		problem      string
	}{
		"cut each time":     {response{bytes: 1}, response{bytes: 2}, ""},
		"stalls each time":  {response{stalls: true}, response{bytes: 5, stalls: true}, ""},
		"silent at first":   {silent, response{bytes: 99}, ""},
		"without ranges":    {response{bytes: 9}, response{bytes: 99, ignoresRange: true}, ""},
		"replaced":          {response{bytes: 9}, response{bytes: 99, isNewer: true}, "replaced"},
		"gets no further":   {response{bytes: 9}, response{}, "broke off"},
		"silent after some": {response{bytes: 9}, silent, "no answer"},
		"silent":            {silent, silent, "no answer"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := inMemory(t, func(w http.ResponseWriter, r *http.Request, n int) {
				if n == 1 {
					test.first.serve(w, r)
				} else {
					test.later.serve(w, r)
				}
			})
			var got []byte
			begun := time.Now()
			from, _, err := a.Open(t.Context(), "x")
			if err == nil {
				defer from.Close()
				got, err = io.ReadAll(from)
			}
			switch {
			case test.problem == "" && err == nil && string(got) == object:
			case test.problem == "" || err == nil || !strings.Contains(err.Error(), test.problem),
				errors.Is(err, io.ErrUnexpectedEOF), time.Since(begun) > time.Minute:
				t.Errorf("%s: %q after %v: %v", name, got, time.Since(begun), err)
			}
		})
	}
}

func TestSilentStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := inMemory(t, func(_ http.ResponseWriter, r *http.Request, _ int) {
			<-r.Context().Done()
			panic(http.ErrAbortHandler)
		})
		ctx := t.Context()
		_, err := a.List(ctx)
		for i, err := range []error{
			err, a.Remove(ctx, "x"), a.RemoveUnfinished(ctx, us, day(1)),
			a.Create(ctx, "x", 0, nil),
		} {
			if !errors.Is(err, errUnavailable) {
				t.Errorf("request %d: %v", i, err)
			}
		}
	})
}

func TestUploadOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fakeS3{objects: map[string][]byte{}, uploads: map[string]*fakeUpload{}}
		back := time.Now().Add(3 * time.Minute)
		a := inMemory(t, func(w http.ResponseWriter, r *http.Request, n int) {
			switch {
			case n == 3:
				body(r)
				<-r.Context().Done()
				panic(http.ErrAbortHandler) // a return would answer 200
			case n > 3 && time.Now().Before(back):
				refuse(w, http.StatusServiceUnavailable, "SlowDown")
			default:
				store.ServeHTTP(w, r)
			}
		})
		twoParts := strings.Repeat(object, partBytesMin/len(object)+1)
		err := a.Create(t.Context(), "x", 0, func(w io.Writer) error {
			_, err := io.WriteString(w, twoParts)
			return err
		})
		if err != nil || string(store.objects["x"]) != twoParts {
			t.Errorf("%d bytes of %d: %v", len(store.objects["x"]), len(twoParts), err)
		}
	})
}
