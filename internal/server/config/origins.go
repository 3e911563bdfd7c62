package config

import (
	"net/url"
	"strings"
)

// origins returns --cors-origins as browsers name them.
func (r *resolver) origins() (list []string) {
	for _, text := range r.Sites.APIOrigins {
		text = strings.ToLower(strings.TrimSpace(text))
		if text == "*" {
			r.warnings = append(r.warnings, "--cors-origins * lets every web page read and change "+
				"keys, from any browser that can reach the node")
			list = append(list, text)
			continue
		}
		u, err := url.Parse(strings.TrimSuffix(text, "/"))
		if err != nil || u.Host == "" || u.String() != u.Scheme+"://"+u.Host ||
			strings.Contains(u.Host, "*") {
			r.refuseIf(true, "--cors-origins: %q must be a scheme and a host without a path or "+
				"wildcards, such as https://app.example.com", text)
			continue
		}
		defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
		list = append(list, strings.TrimSuffix(u.String(), defaultPort))
	}
	return list
}
