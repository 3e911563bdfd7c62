package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const (
	// A client backs off after a connection error, and after an overloaded server's answer.
	pauseUnreachable = 50 * time.Millisecond
	pauseOverloaded  = 10 * time.Millisecond
	// errorBodyMax is how much of an error's body is read.
	errorBodyMax = 4 << 10
)

// client sends one request at a time, on a connection of its own.
type client struct {
	config    *Config
	transport *http.Transport
	// target counts up after each connection error, and chooses among Config.Targets.
	target int
	random *rand.Rand
	// noise is what values are cut from, so that they do not compress.
	noise []byte
}

func newClients(config *Config) []*client {
	noise := make([]byte, config.ValueBytes+1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	clients := make([]*client, config.Clients)
	for i := range clients {
		clients[i] = &client{
			config: config, target: i, noise: noise,
			transport: &http.Transport{TLSClientConfig: config.TLS, DisableCompression: true},
			random:    rand.New(rand.NewPCG(config.Seed, uint64(i))),
		}
	}
	return clients
}

// operate gets or puts the key with number n, counts the result, and reports whether it succeeded.
func (c *client) operate(ctx context.Context, t *tally, start time.Time, read bool, n int) bool {
	status, problem, err := c.send(ctx, read, n)
	if op, ok := errors.AsType[*net.OpError](err); !read && (!ok || op.Op != "dial") {
		t.wrote.Store(true)
		if err != nil || status >= 500 {
			t.unsure.Store(true)
		}
	}
	missing := read && status == http.StatusNotFound
	switch {
	case ctx.Err() != nil:
	case err != nil:
		c.target++
		t.failed(kindOfError(err))
		time.Sleep(pauseUnreachable)
	case status < 300 || missing:
		t.done(read, missing, time.Since(start))
		return true
	default:
		t.failed(problem)
		if status == http.StatusTooManyRequests || status >= 500 {
			time.Sleep(pauseOverloaded)
		}
	}
	return false
}

// send makes one request and reads the whole response. problem names a status of 300 or more.
func (c *client) send(ctx context.Context, read bool, n int) (_ int, problem string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	url := "http://"
	if c.config.TLS != nil {
		url = "https://"
	}
	url += c.config.Targets[c.target%len(c.config.Targets)] + c.config.path(n)
	method, value := http.MethodGet, []byte(nil)
	if !read {
		from := c.random.IntN(len(c.noise) - c.config.ValueBytes)
		method, value = http.MethodPut, c.noise[from:from+c.config.ValueBytes]
	} else if c.config.Serializable {
		url += "?consistency=serializable"
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(value))
	if err != nil {
		return 0, "", err
	}
	if c.config.User != "" {
		req.SetBasicAuth(c.config.User, c.config.Password)
	}
	if c.config.Tenant != "" {
		req.Header.Set(kvjson.TenantHeader, c.config.Tenant)
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		problem = kindOfAnswer(resp)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, problem, err
}

// kindOfError names what went wrong with a connection.
func kindOfError(err error) string {
	var op *net.OpError
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "connection lost"
	case errors.As(err, &op):
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}

// kindOfAnswer names an answer that is an error: by the code of its problem
// document, or else by its status.
func kindOfAnswer(resp *http.Response) string {
	var problem struct {
		Code string `json:"code"`
	}
	err := json.NewDecoder(io.LimitReader(resp.Body, errorBodyMax)).Decode(&problem)
	if err == nil && problem.Code != "" {
		return problem.Code
	}
	return fmt.Sprintf("HTTP %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
}
