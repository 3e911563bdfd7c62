package server

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// TestStopLosesNoRequest: HTTP clients that write all the time get an answer to each
// request while the port closes. Then they can't connect any more.
func TestStopLosesNoRequest(t *testing.T) {
	p := newClientPort(t)
	p.backend.getReady()
	var clients sync.WaitGroup
	var puts atomic.Int64
	busy := make(chan struct{})
	for range 32 {
		clients.Go(func() {
			client := http.Client{Transport: &http.Transport{}}
			for {
				err := putOnce(t, &client, p.url)
				if errors.Is(err, syscall.ECONNREFUSED) {
					return
				}
				if err != nil {
					t.Error(err)
					return
				}
				if puts.Add(1) == 1000 {
					close(busy)
				}
			}
		})
	}
	<-busy
	if err := p.clients.stop(time.Minute); err != nil {
		t.Error(err)
	}
	clients.Wait()
}

func putOnce(t *testing.T, client *http.Client, url string) error {
	req, err := http.NewRequestWithContext(
		t.Context(), http.MethodPut, url+"/v1/kv/a", strings.NewReader("b"))
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
