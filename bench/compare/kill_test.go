package main

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
)

// TestLeaderIsKilledUnderMutualTLS runs three processes of miruvor etcd.
func TestLeaderIsKilledUnderMutualTLS(t *testing.T) {
	o, err := parse(append(strings.Fields(
		"--systems miruvor-etcd --mutual-tls --kill-leader --rounds 1 --seconds 0.1 --keys 10"),
		"--dir", t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	b, err := newBench(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.close(); err != nil {
			t.Error(err)
		}
	})
	if err := b.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	// An election waits for its timeout, on any machine. The death of a follower stops nothing.
	if pause := b.report.Rows[0].Results[0].Median.PauseUs; pause < 100_000 {
		t.Errorf("a pause of %.0f µs", pause)
	}
	anonymous := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: b.shape.TLS.RootCAs}}
	url := o.urls(b.servers[0].Endpoints)[0] + "/version"
	if response, err := (&http.Client{Transport: anonymous}).Get(url); err == nil {
		t.Errorf("a client without a certificate got %s", response.Status)
		_ = response.Body.Close()
	}
}
