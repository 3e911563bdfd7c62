package httpclient

import (
	"net/http"
)

// RoundTrip implements http.RoundTripper, for a proxy. It sends a request to an endpoint, as the
// client's user unless the request has one of its own. It does not try another endpoint, but the
// next request does.
func (c *Client) RoundTrip(req *http.Request) (*http.Response, error) {
	at := c.firstToAsk(req.Context())
	c.current.Store(int32(at))
	to := c.endpoints[at]
	req = req.Clone(req.Context())
	req.URL.Scheme, req.URL.Host, req.Host = to.Scheme, to.Host, ""
	if c.user != nil && req.Header.Get("Authorization") == "" {
		password, _ := c.user.Password()
		req.SetBasicAuth(c.user.Username(), password)
	}
	resp, err := c.transport.RoundTrip(req)
	if c.noteAnswer(err == nil); err != nil {
		return nil, unreachable(to, err)
	}
	return resp, nil
}
