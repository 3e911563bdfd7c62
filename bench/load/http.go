package load

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// An API is one of those over HTTP, or empty for gRPC.
type API string

// V3 is etcd's JSON API, and V1 Miruvor's own.
const (
	V1 API = "v1"
	V3 API = "v3"
)

// encodeV3 returns the method, target and body of a request. Bodies are written, and answers
// searched, by hand: encoding/json would take more CPU than the servers.
func (r *Request) encodeV3() (method, target string, body []byte) {
	key := appendBase64(nil, "key", r.Key)
	switch r.Kind {
	case Put:
		return "POST", "/v3/kv/put", appendPut(nil, Pair{r.Key, r.Value}, "")
	case Txn:
		body = fmt.Appendf(nil, `"compare":[{%s,"target":"CREATE","result":"GREATER"}],`, key)
		fallthrough
	case Fill:
		return "POST", "/v3/kv/txn", r.txn(`{`+string(body)+`"success":[`, "request_put", "")
	}
	return "POST", "/v3/kv/range", fmt.Appendf(nil, `{%s,%s,"limit":%d,"serializable":%t}`,
		key, appendBase64(nil, "range_end", r.End), r.Limit, r.Serializable)
}

// encodeV1 is encodeV3 for V1. The workloads' keys need no escapes.
func (r *Request) encodeV1() (method, target string, body []byte) {
	switch r.Kind {
	case Put:
		return "PUT", "/v1/kv/" + string(r.Key), r.Value
	case Txn:
		body = fmt.Appendf(nil,
			`"compare":[{"key":%q,"target":"create_revision","op":">","value":0}],`, r.Key)
		fallthrough
	case Fill:
		return "POST", "/v1/txn", r.txn(`{`+string(body)+`"then":[`, "put", "_base64")
	case Range:
		target = fmt.Sprintf("/v1/kv?start=%s&end=%s", r.Key, r.End)
		if r.Limit > 0 {
			target += fmt.Sprintf("&limit=%d&count", r.Limit)
		}
		return "GET", target, nil
	}
	if r.Serializable {
		target = "?consistency=serializable"
	}
	return "GET", "/v1/kv/" + string(r.Key) + target, nil
}

// txn returns a transaction with the puts of r, given its text up to the first of them.
func (r *Request) txn(head, op, suffix string) []byte {
	body, pairs := []byte(head), r.Pairs
	if r.Kind == Txn {
		pairs = []Pair{{r.Key, r.Value}}
	}
	for _, p := range pairs {
		body = append(appendPut(fmt.Appendf(body, `{%q:`, op), p, suffix), "},"...)
	}
	return append(body[:len(body)-1], "]}"...)
}

func appendPut(b []byte, p Pair, suffix string) []byte {
	b = appendBase64(append(b, '{'), "key"+suffix, p.Key)
	return append(appendBase64(append(b, ','), "value"+suffix, p.Value), '}')
}

func appendBase64(b []byte, name string, value []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, `"`+name+`":"`...), value), '"')
}

// member returns the first number, flag or plain string that has a name in some JSON.
func member(text []byte, name string) string {
	_, rest, _ := bytes.Cut(text, []byte(`"`+name+`":`))
	return strings.Trim(string(rest[:max(bytes.IndexAny(rest, ",}"), 0)]), `" `)
}

func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // the checks refuse a 0
	return n
}

// CountKeys returns the number of keys or events in the JSON of either API.
func CountKeys(text []byte) int { return bytes.Count(text, []byte(`"mod_revision":`)) }

// open returns a successful response. Each client keeps to one node.
func (c *Client) open(
	ctx context.Context, client int, streamed bool, method, target string, body []byte,
) (*http.Response, error) {
	target = c.urls[client%len(c.urls)] + target
	request, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if streamed {
		request.Header.Set("Accept", "application/x-ndjson")
	}
	response, err := c.web.RoundTrip(request)
	if err != nil || response.StatusCode < 300 {
		return response, err
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // the status says enough
	return nil, fmt.Errorf("load: %s %s: %s: %s", method, target, response.Status, text)
}

var bodies = sync.Pool{New: func() any { return &bytes.Buffer{} }}

// callBy is call through an API.
func (c *Client) callBy(ctx context.Context, api API, client int, r *Request) (Answer, error) {
	if api == "" {
		return c.call(ctx, client, r)
	}
	encode := r.encodeV3
	if api == V1 {
		encode = r.encodeV1
	}
	method, target, body := encode()
	streamed := api == V1 && r.Kind == Range && r.Limit == 0 // a page has at most 1 MiB
	response, err := c.open(ctx, client, streamed, method, target, body)
	if err != nil {
		return Answer{}, err
	}
	defer response.Body.Close()
	text := bodies.Get().(*bytes.Buffer)
	defer bodies.Put(text)
	text.Reset()
	if _, err := text.ReadFrom(response.Body); err != nil {
		return Answer{}, err
	}
	a := r.decodeHTTP(api, response.Header, text.Bytes())
	return a, r.check(&a)
}

func (r *Request) decodeHTTP(api API, header http.Header, body []byte) Answer {
	a := Answer{Revision: number(header.Get("Miruvor-Revision"))}
	if api == V3 {
		a.Revision = number(member(body, "revision"))
	}
	switch {
	case api == V1 && r.Kind == Get: // a missing key is an error
		a.Keys, a.FirstKey = 1, r.Key
	case r.Kind == Get || r.Kind == Range:
		a.Keys, a.FirstKey = CountKeys(body), []byte(member(body, "key"))
		if api == V3 {
			a.FirstKey, _ = base64.StdEncoding.AppendDecode(nil, a.FirstKey) // else it is a wrong one
		}
		if r.Limit > 0 {
			a.Count = int(number(member(body, "count")))
		}
	default:
		a.Succeeded = member(body, "succeeded") == "true"
	}
	return a
}

// watchBy returns a watch of the watched keys, once it exists. Over HTTP it has a connection of
// its own, and each response has only the number of its events and the revision of the first.
func (c *Client) watchBy(ctx context.Context, api API, client int) (clientv3.WatchChan, error) {
	method, target := "POST", "/v3/watch"
	body := fmt.Appendf(nil, `{"create_request":{%s,%s}}`,
		appendBase64(nil, "key", watchedKey), appendBase64(nil, "range_end", watchedEnd))
	switch api {
	case "":
		responses := c.clients[client%len(c.clients)].Watch(ctx, string(watchedKey),
			clientv3.WithRange(string(watchedEnd)), clientv3.WithCreatedNotify())
		if first := <-responses; !first.Created {
			return nil, fmt.Errorf("%v", first.Err())
		}
		return responses, nil
	case V1:
		method, target, body = "GET", "/v1/watch?prefix="+string(watchedKey), nil
	}
	response, err := c.open(ctx, client, api == V1, method, target, body)
	if err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 8<<20)
	if !lines.Scan() || member(lines.Bytes(), "revision") == "" {
		_ = response.Body.Close()
		return nil, fmt.Errorf("%q, %v", lines.Text(), lines.Err())
	}
	responses := make(chan clientv3.WatchResponse)
	go func() {
		defer close(responses) // the caller reads until then
		defer response.Body.Close()
		for lines.Scan() {
			if events := make([]*clientv3.Event, CountKeys(lines.Bytes())); len(events) > 0 {
				revision := number(member(lines.Bytes(), "mod_revision"))
				events[0] = &clientv3.Event{Kv: &mvccpb.KeyValue{ModRevision: revision}}
				responses <- clientv3.WatchResponse{Events: events}
			}
		}
	}()
	return responses, nil
}
