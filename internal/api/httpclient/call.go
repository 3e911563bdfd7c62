package httpclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// replyBytesMax limits the size of a response.
const replyBytesMax = 1 << 30

// trustedLengthMax is the most memory that is taken for a response before it has come.
const trustedLengthMax = 4 << 20

// urlBytesMax is what a node takes. It may close the connection before a longer URL is sent.
const urlBytesMax = 512 << 10

var errLongURL = kv.Invalid("the keys are too long for the header of a request")

// call is a request that is not bound to an endpoint yet.
type call struct {
	method string
	// path is escaped.
	path  string
	query url.Values
	body  []byte
	// writes is true if the call may change something.
	writes bool
	// sendsTimeout asks the server to answer before the context ends, with the cause of a delay.
	sendsTimeout bool
	// holds asks the server to keep the revision of a page readable.
	holds bool
	// accepts is the media type that the response should have, if it is not the usual one.
	accepts string
}

// reply is a fully read response.
type reply struct {
	status   int
	header   http.Header
	body     []byte
	endpoint *url.URL
}

// revision returns the revision in the response's header.
func (r *reply) revision() kv.Revision {
	return kv.Revision(r.number(kvjson.Revision))
}

// number returns the value of a header as a number, 0 if it is not one.
func (r *reply) number(name string) int64 {
	n, err := strconv.ParseInt(r.header.Get(name), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// do sends call to the endpoint that worked last, and to the next ones if the rules of
// the package allow it. It returns a reply only for a success.
func (c *Client) do(ctx context.Context, call *call) (*reply, error) {
	var got *reply
	err := c.eachEndpoint(ctx, func(to *url.URL) (answered bool, err error) {
		got, err = c.attempt(ctx, to, call)
		return got != nil, err
	})
	return got, err
}

// doJSON is like do, but decodes the response into result, unless that is nil.
func (c *Client) doJSON(ctx context.Context, call *call, result any) error {
	got, err := c.do(ctx, call)
	if err != nil || result == nil {
		return err
	}
	return got.decode(call, result)
}

// eachEndpoint runs attempt on the endpoint that worked last, and fails over to the next
// ones while it returns a tryNextError.
func (c *Client) eachEndpoint(
	ctx context.Context, attempt func(to *url.URL) (answered bool, err error),
) error {
	first := c.firstToAsk(ctx)
	var failed error
	for i := range c.endpoints {
		at := (first + i) % len(c.endpoints)
		c.asked.Store(int32(at))
		answered, err := attempt(c.endpoints[at])
		var next *tryNextError
		if !errors.As(err, &next) {
			if c.noteAnswer(answered); !answered {
				at++ // the next call asks another
			}
			c.current.Store(int32(at % len(c.endpoints)))
			if err != nil && !answered && failed != nil && !errors.Is(failed, ErrUnreachable) {
				// The earlier refusal used up this node's time, so mention it. Don't wrap
				// it, which would imply that a write has not happened.
				return fmt.Errorf("%w; before that, another node said: %v", err, failed)
			}
			return err
		}
		// A node's own error says more than an unreachable one.
		switch {
		case failed == nil || !errors.Is(next.error, ErrUnreachable):
			failed = next.error
		case errors.Is(failed, ErrUnreachable):
			failed = JoinFailures(failed, next.error)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return failed
}

// JoinFailures returns the errors of two endpoints as one, in one line. first may be nil.
func JoinFailures(first, next error) error {
	if first == nil {
		return next
	}
	text := strings.TrimPrefix(next.Error(), ErrUnreachable.Error()+": ")
	return fmt.Errorf("%w; %w", first, kv.Because(next, "%s", text))
}

// Endpoints returns how many endpoints there are.
func (c *Client) Endpoints() int { return len(c.endpoints) }

// AskAnother makes the next call use a different endpoint, if there is one. The last call
// may still be in flight.
func (c *Client) AskAnother() { c.current.Store((c.asked.Load() + 1) % int32(len(c.endpoints))) }

// leave moves the next call away from an endpoint, if there is another.
func (c *Client) leave(from *url.URL) {
	at := slices.Index(c.endpoints, from)
	c.current.CompareAndSwap(int32(at), int32((at+1)%len(c.endpoints)))
}

// tryNextError marks a failure that is safe to retry on another endpoint.
type tryNextError struct{ error }

func (e *tryNextError) Unwrap() error { return e.error }

// attempt sends call to one endpoint.
func (c *Client) attempt(ctx context.Context, to *url.URL, call *call) (*reply, error) {
	sent := false
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent = true }}
	req, err := c.newRequest(httptrace.WithClientTrace(ctx, trace), to, call)
	if err != nil {
		return nil, err
	}
	resp, err := c.roundTrip(req, to, !call.writes)
	if err != nil {
		return nil, lost(ctx, to, call, sent, err)
	}
	defer resp.Body.Close()
	var body bytes.Buffer
	body.Grow(int(min(max(resp.ContentLength, 0), trustedLengthMax)) + bytes.MinRead)
	if _, err := body.ReadFrom(io.LimitReader(resp.Body, replyBytesMax)); err != nil {
		return nil, lost(ctx, to, call, true, err)
	}
	got := &reply{status: resp.StatusCode, header: resp.Header, body: body.Bytes(), endpoint: to}
	if got.status/100 == 2 {
		return got, nil
	}
	return got, got.failure(call)
}

func (c *Client) newRequest(
	ctx context.Context, to *url.URL, call *call,
) (*http.Request, error) {
	target := to.String() + call.path
	if len(call.query) > 0 {
		target += "?" + call.query.Encode()
	}
	if len(target) > urlBytesMax {
		return nil, errLongURL
	}
	req, err := http.NewRequestWithContext(ctx, call.method, target, bytes.NewReader(call.body))
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", to.Host, err)
	}
	if c.user != nil {
		password, _ := c.user.Password()
		req.SetBasicAuth(c.user.Username(), password)
	}
	c.setTenant(req)
	if call.accepts != "" {
		req.Header.Set("Accept", call.accepts)
	}
	if call.holds {
		req.Header.Set(kvjson.Hold, "true")
	}
	if deadline, ok := ctx.Deadline(); ok && call.sendsTimeout {
		req.Header.Set(kvjson.Timeout, serverTimeout(time.Until(deadline)).String())
	}
	return req, nil
}

// marginMin is the minimum time reserved for connecting and for the response to arrive.
const marginMin = 100 * time.Millisecond

// serverTimeout returns the server's part of the time that is left for a call.
func serverTimeout(left time.Duration) time.Duration {
	margin := min(max(left/10, marginMin), left/2)
	return max((left - margin).Truncate(time.Millisecond), time.Millisecond)
}

// lost returns the error for a missing response. sent means that the request may have
// been sent.
func lost(ctx context.Context, to *url.URL, call *call, sent bool, err error) error {
	switch plain := certs.Explain(err); {
	// The TLS handshake failed, so nothing was executed. Once the request is sent, only
	// an alert from the server proves that: other errors may come from a damaged
	// response.
	case plain != err && (!sent || !call.writes || strings.Contains(err.Error(), "remote error")):
		return unreachable(to, plain)
	case sent && call.writes:
		return noAnswer(kv.ErrUncertain, to, err)
	case ctx.Err() != nil:
		return noAnswer(kv.ErrTimeout, to, err)
	}
	return unreachable(to, err)
}

// noAnswer returns the error for a node that did not respond in time, of this kind.
func noAnswer(kind error, from *url.URL, cause error) error {
	if errors.Is(cause, context.DeadlineExceeded) || errors.Is(cause, context.Canceled) {
		return fmt.Errorf("%w: %w from %s", kind, ErrNoAnswer, from.Host)
	}
	return fmt.Errorf("%w: no answer from %s: %w", kind, from.Host, cause)
}

// unreachable explains why there is no connection to a node, without the names of Go's
// functions.
func unreachable(to *url.URL, err error) error {
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	} else if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		err = errors.New("it does not speak TLS: write http:// instead of https://")
	} else {
		err = certs.Explain(err)
	}
	return &tryNextError{fmt.Errorf("%w: %s: %w", ErrUnreachable, to.Host, err)}
}

// errNoRoute means that the server does not have the requested route.
var errNoRoute = errors.New(kvjson.RouteNotFound.Title)

// failure returns the error of a response without success.
func (r *reply) failure(call *call) error {
	var p kvjson.Problem
	kind, _, _ := mime.ParseMediaType(r.header.Get("Content-Type"))
	if kind != kvjson.ProblemType || json.Unmarshal(r.body, &p) != nil {
		return r.foreignError(call)
	}
	err := p.Err()
	switch {
	case p.Code == kvjson.RouteNotFound.Code:
		return fmt.Errorf("%s: %w: %s", r.endpoint.Host, errNoRoute, p.Detail)
	case p.Uncertain && call.writes && !errors.Is(err, kv.ErrUncertain):
		return fmt.Errorf("%w: %s: %s", kv.ErrUncertain, r.endpoint.Host, p.Detail)
	case err == nil:
		return fmt.Errorf("%s: %s", r.endpoint.Host, cmp.Or(p.Detail, p.Title))
	case errors.Is(err, kv.ErrUnfinished): // another node would only wait again
	case r.status == http.StatusServiceUnavailable && !(p.Uncertain && call.writes):
		return &tryNextError{err}
	}
	return err
}

// foreignError returns the error for a response from a proxy or some other program.
func (r *reply) foreignError(call *call) error {
	err := fmt.Errorf("%s: the answer, with status %d, is not from a client port of Miruvor",
		r.endpoint.Host, r.status)
	kind, _, _ := mime.ParseMediaType(r.header.Get("Content-Type"))
	if line := firstLine(r.body); kind == "text/plain" && line != "" {
		err = fmt.Errorf("%w: %s", err, line)
	}
	switch {
	// A peer port names the right port in its response, and a TLS port the right scheme.
	case r.status == http.StatusMisdirectedRequest,
		r.status == http.StatusBadRequest && len(r.body) > 0:
		return &tryNextError{fmt.Errorf("%s: %s", r.endpoint.Host, firstLine(r.body))}
	case r.status == http.StatusRequestHeaderFieldsTooLarge:
		return errLongURL
	case call.writes && r.status >= http.StatusInternalServerError:
		return fmt.Errorf("%w: %w", kv.ErrUncertain, err)
	case r.status >= http.StatusInternalServerError: // a proxy that has reached no node
		return &tryNextError{kv.Because(ErrUnreachable, "%v", err)}
	}
	return err
}

// lineBytesMax limits how much of a foreign response is quoted.
const lineBytesMax = 500

func firstLine(body []byte) string {
	line, _, _ := bytes.Cut(body[:min(len(body), lineBytesMax)], []byte("\n"))
	return strings.ToValidUTF8(string(bytes.TrimSpace(line)), "?")
}

// decode decodes the JSON of a successful response. If that fails, the outcome of a
// write is unknown.
func (r *reply) decode(call *call, into any) error {
	err := json.Unmarshal(r.body, into)
	switch {
	case err == nil:
		return nil
	case call.writes:
		return fmt.Errorf("%w: answer of %s: %w", kv.ErrUncertain, r.endpoint.Host, err)
	}
	return fmt.Errorf("answer of %s: %w", r.endpoint.Host, err)
}
