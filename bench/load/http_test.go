package load

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAnswersOverHTTPAreChecked(t *testing.T) {
	list := Request{Kind: Range, Key: []byte("a"), End: []byte("b"), Want: 1}
	txn := Request{Kind: Txn, Key: []byte("a")}
	const header = `{"header":{"revision":"7", "raft_term":"2"}`
	for _, c := range []struct {
		api     API
		request Request
		body    string
		isRight bool
	}{
		{V3, list, header + `, "kvs":[{"key":"YQ==", "mod_revision":"2"}]}`, true},
		{V3, list, header + `, "kvs":[{"key":"Yg==", "mod_revision":"2"}]}`, false},
		{V3, list, header + `}`, false},
		{V3, txn, header + `, "succeeded":true}`, true},
		{V3, txn, header + `}`, false},
		{V3, Request{Kind: Put}, `{}`, false},
		{V1, list, `{"key":"a","value":"\"mod_revision\":","mod_revision":2}`, true},
		{V1, list, ``, false},
		{V1, txn, `{"revision":7,"succeeded":false}`, false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Miruvor-Revision", "7")
			_, _ = io.WriteString(w, c.body)
		}))
		client := &Client{web: &http.Transport{}, urls: []string{server.URL}}
		if _, err := client.callBy(t.Context(), c.api, 0, &c.request); (err == nil) != c.isRight {
			t.Errorf("%s %s: %v", c.api, c.body, err)
		}
		server.Close()
	}
}
