package gateway

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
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
