package httpclient

import (
	"net/http"
	"net/url"
)

// RoundTrip implements http.RoundTripper, for a proxy. It sends a request to an endpoint, as the
// client's user unless the request has one of its own. Only a GET tries other endpoints too.
func (c *Client) RoundTrip(req *http.Request) (resp *http.Response, _ error) {
	err := c.eachEndpoint(req.Context(), func(to *url.URL) (answered bool, err error) {
		out := req.Clone(req.Context())
		out.URL.Scheme, out.URL.Host, out.Host = to.Scheme, to.Host, ""
		if c.user != nil && out.Header.Get("Authorization") == "" {
			password, _ := c.user.Password()
			out.SetBasicAuth(c.user.Username(), password)
		}
		writes := out.Method != http.MethodGet || out.Body != nil
		if resp, err = c.roundTrip(out, to, !writes); err != nil {
			return false, lost(req.Context(), to, &call{writes: writes}, true, err)
		}
		return true, nil
	})
	return resp, err
}
