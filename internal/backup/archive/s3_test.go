package archive

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// fakeS3 is as much of an S3 store as an archive uses. Real ones are tested in clients/s3.
type fakeS3 struct {
	mu      sync.Mutex
	objects map[string][]byte
	// uploads are those under way, by their id.
	uploads map[string]*fakeUpload
	// partsMax is how many parts are taken before the store dies, 0 for all.
	partsMax int
}

type fakeUpload struct {
	key   string
	parts map[string][]byte
	begun time.Time
}

// ServeHTTP implements http.Handler.
func (f *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q := r.URL.Query()
	name, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "Credential=id/"):
		refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case name != "bucket":
		refuse(w, http.StatusNotFound, "NoSuchBucket")
	case r.Method == http.MethodGet && key == "" && q.Has("uploads"):
		f.listUploads(w)
	case r.Method == http.MethodGet && key == "":
		f.list(w, q.Get("prefix"))
	case r.Method == http.MethodGet && f.objects[key] == nil:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	case r.Method == http.MethodGet:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("ETag", `"e"`)
		w.Header().Set("Content-Length", fmt.Sprint(len(f.objects[key])))
		_, _ = w.Write(f.objects[key])
	case r.Method == http.MethodDelete && q.Has("uploadId"):
		delete(f.uploads, q.Get("uploadId"))
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodDelete:
		delete(f.objects, key)
		w.WriteHeader(http.StatusNoContent)
	default:
		f.upload(w, r, key)
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
}

// upload serves the steps of an upload in parts.
func (f *fakeS3) upload(w http.ResponseWriter, r *http.Request, key string) {
	q := r.URL.Query()
	if q.Has("uploads") {
		id := fmt.Sprint("upload-", len(f.uploads))
		f.uploads[id] = &fakeUpload{key, map[string][]byte{}, time.Now()}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId>"+
			"</InitiateMultipartUploadResult>", id)
		return
	}
	u := f.uploads[q.Get("uploadId")]
	switch {
	case u == nil:
		refuse(w, http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodPut:
		if f.partsMax > 0 && len(u.parts) >= f.partsMax {
			refuse(w, http.StatusForbidden, "QuotaExceeded")
			return
		}
		part := body(r)
		sum := md5.Sum(part)
		if r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]) {
			refuse(w, http.StatusBadRequest, "InvalidRequest") // as with Object Lock
			return
		}
		u.parts[fmt.Sprintf("%05s", q.Get("partNumber"))] = part
		w.Header().Set("ETag", `"e"`)
	default:
		var whole []byte
		for _, number := range sortedKeys(u.parts) {
			whole = append(whole, u.parts[number]...)
		}
		f.objects[u.key] = whole
		delete(f.uploads, q.Get("uploadId"))
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>b</Bucket><ETag>e</ETag>"+
			"</CompleteMultipartUploadResult>")
	}
}

// body reads the body of a request, whose chunks may have signatures between them.
func body(r *http.Request) []byte {
	data, _ := io.ReadAll(r.Body)
	if !strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		return data
	}
	var plain []byte
	for {
		head, rest, _ := bytes.Cut(data, []byte("\r\n"))
		var size int
		if _, err := fmt.Sscanf(string(head), "%x;", &size); err != nil || size == 0 {
			return plain
		}
		plain, data = append(plain, rest[:size]...), rest[size+2:]
	}
}

func sortedKeys[V any](m map[string]V) []string {
	var keys []string
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

func (f *fakeS3) list(w http.ResponseWriter, prefix string) {
	type object struct {
		Key, LastModified string
		Size              int
	}
	var result struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}
	for _, key := range sortedKeys(f.objects) {
		if strings.HasPrefix(key, prefix) {
			result.Contents = append(result.Contents,
				object{key, "2026-01-02T03:04:05.000Z", len(f.objects[key])})
		}
	}
	_ = xml.NewEncoder(w).Encode(result)
}

func (f *fakeS3) listUploads(w http.ResponseWriter) {
	fmt.Fprint(w, "<ListMultipartUploadsResult>")
	for _, id := range sortedKeys(f.uploads) {
		fmt.Fprintf(w, "<Upload><Key>%s</Key><UploadId>%s</UploadId><Initiated>%s</Initiated>"+
			"</Upload>", f.uploads[id].key, id, f.uploads[id].begun.UTC().Format(time.RFC3339))
	}
	fmt.Fprint(w, "</ListMultipartUploadsResult>")
}

// newFakeS3 returns a store, and an archive in it.
func newFakeS3(t *testing.T, env ...string) (*fakeS3, Archive) {
	t.Helper()
	f := &fakeS3{objects: map[string][]byte{}, uploads: map[string]*fakeUpload{}}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	env = append([]string{"AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret"}, env...)
	a, err := newBucket("s3://bucket/some/prefix?endpoint="+server.URL, environment(t, env...))
	if err != nil {
		t.Fatal(err)
	}
	return f, a
}

func TestBucket(t *testing.T) {
	f, a := newFakeS3(t)
	// Find reads the environment.
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	f.objects["some/prefix/monday.backup"] = []byte("not ours")
	f.objects["some/prefix-2/"+NameOf(us, day(8), 5)] = []byte("of others")
	testArchive(t, a)
	if len(f.objects) != 3 || len(f.uploads) != 0 {
		t.Errorf("there are %v, and %d uploads", sortedKeys(f.objects), len(f.uploads))
	}
}

// TestFoldersMayBeObjects: in some stores, as SeaweedFS, the folder of the backups is an empty
// object as well.
func TestFoldersMayBeObjects(t *testing.T) {
	f, a := newFakeS3(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	address := strings.Replace(a.String(), "prefix/?", "prefix?", 1)
	f.objects["some/prefix"] = []byte{}
	find := func(want string) {
		t.Helper()
		found, err := Find(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		defer found.Close()
		if data, err := io.ReadAll(found); err != nil || string(data) != want {
			t.Errorf("%s has %q, %v; want %q", found.Name, data, err, want)
		}
	}
	find("") // who reads it says that it is empty
	f.objects["some/prefix/"+NameOf(us, day(1), 5)] = []byte("backup")
	find("backup")
}

// TestBucketFails: an upload that ends in the middle leaves nothing that looks like a backup,
// and what it left is removed later.
func TestBucketFails(t *testing.T) {
	suite.SkipIfQuick(t)
	f, a := newFakeS3(t)
	f.partsMax = 2
	parts := 0
	err := a.Create(t.Context(), NameOf(us, day(1), 5), 0, func(w io.Writer) error {
		for {
			parts++
			if _, err := w.Write(make([]byte, partBytesMin)); err != nil {
				return err
			}
		}
	})
	if err == nil || !strings.Contains(err.Error(), "QuotaExceeded") || parts > 5 {
		t.Errorf("after %d parts: %v", parts, err)
	}
	if len(f.objects)+len(f.uploads) > 0 {
		t.Errorf("%d objects and %d uploads are left", len(f.objects), len(f.uploads))
	}
	// A node that is killed removes nothing.
	f.uploads["dead"] = &fakeUpload{key: "some/prefix/" + NameOf(us, day(1), 5), begun: day(1)}
	f.uploads["alive"] = &fakeUpload{key: "some/prefix/" + NameOf(us, day(2), 5), begun: time.Now()}
	f.uploads["of others"] = &fakeUpload{key: "some/prefix/" + file(7, day(1)).Name, begun: day(1)}
	if err := a.RemoveUnfinished(t.Context(), us, time.Now().Add(-time.Hour)); err != nil {
		t.Error(err)
	}
	if left := sortedKeys(f.uploads); !slices.Equal(left, []string{"alive", "of others"}) {
		t.Errorf("left are %v", left)
	}
}

// TestBucketRefuses: errors say what to change, and no key.
func TestBucketRefuses(t *testing.T) {
	_, a := newFakeS3(t, "AWS_ACCESS_KEY_ID", "wrong")
	_, err := a.List(t.Context())
	if err == nil || !strings.Contains(err.Error(), "does not accept the keys") ||
		strings.Contains(err.Error(), "secret") {
		t.Errorf("%v", err)
	}
	_, a = newFakeS3(t)
	a.(*bucket).at.bucket = "missing"
	err = a.Create(t.Context(), NameOf(us, day(1), 5), 0, func(io.Writer) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "there is no bucket missing") {
		t.Errorf("%v", err)
	}
}

// TestPartBytes: the parts are as small as S3's limits allow, and one of them is in memory.
func TestPartBytes(t *testing.T) {
	for size, want := range map[int64]uint64{
		0: 16 << 20, 100 << 30: 16 << 20, 1 << 40: 1<<40/10_000 + 1, 1 << 60: 525 << 20,
	} {
		if got := partBytes(size); got != want {
			t.Errorf("%d bytes: parts of %d, want %d", size, got, want)
		}
	}
}
