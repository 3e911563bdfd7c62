package gateway

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/admission"
)

// TestAMarkBeforeJSON: requests may come from files of editors that begin with a byte
// order mark, in whatever pieces.
func TestAMarkBeforeJSON(t *testing.T) {
	for _, text := range []string{`{"key":"aw=="}`, "\ufeff{\"key\":\"aw==\"}"} {
		for _, body := range []io.Reader{
			strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text)),
		} {
			var req etcdserverpb.RangeRequest
			if err := newJSON(1000).NewDecoder(body).Decode(&req); err != nil ||
				string(req.Key) != "k" {
				t.Errorf("%q: %q, %v", text, req.Key, err)
			}
		}
	}
}

func TestErrorsSpeakOfJSON(t *testing.T) {
	for body, want := range map[string]string{
		`{"key": foo}`:   "byte 10 of the body is not JSON: text needs double quotes",
		`{'key': "Zg=="`: `byte 2 of the body is not JSON: a name in double quotes is expected`,
		`{"key": "Zg=="`: "the body ends in the middle of its JSON",
		`key=Zg==`:       "byte 1 of the body is not JSON: a value is expected, not 'k'",
		`{"key": "f!"}`:  `key is "f!", it must be base64 (line 1, column 9)`,
		`{"limit": 1.5}`: "limit is 1.5, it must be a whole number (line 1, column 11)",
	} {
		err := newJSON(1000).NewDecoder(strings.NewReader(body)).
			Decode(&etcdserverpb.RangeRequest{})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", body, err, want)
		}
	}
}

// FuzzOnlyMessage: whether a body's length is known changes neither its message nor its error.
func FuzzOnlyMessage(f *testing.F) {
	for _, body := range []string{
		`{"key":"aw==","x":"\\\"\\"}`, "\ufeff{\"key\":\"aw==\"}", `{"key":"aw=="} {`, `{"x":1e}`,
		`{"x":"\q"}`, "{\"x\":\"\n\"}", `{"key":"f!"}`, `{"key":"aw==`, ` `, `null`,
	} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, text string) {
		decode := func(length int) (*etcdserverpb.PutRequest, string) {
			put, reader := &etcdserverpb.PutRequest{}, io.NopCloser(strings.NewReader(text))
			body := &countedBody{
				ReadCloser: reader, covered: 1000, request: t.Context(),
				ledger: admission.NewLedger(admission.Config{}),
			}
			return put, fmt.Sprint(newJSON(1000).decodeOnly(body, int64(length), put))
		}
		got, gotErr := decode(len(text))
		want, wantErr := decode(-1)
		if gotErr != wantErr || wantErr == "<nil>" && !proto.Equal(got, want) {
			t.Errorf("%q: %v, %s; want %v, %s", text, got, gotErr, want, wantErr)
		}
	})
}
