package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Setting is a setting of miruvor start.
type Setting struct{ Name, Value string }

// Note says why a flag changes nothing here.
type Note struct{ Flag, Text string }

// Translation is the result of Translate.
type Translation struct {
	Settings []Setting
	// Ignored are the flags that were given and change nothing.
	Ignored []Note
	TLS     TLS

	values   Values
	problems []error
}

// Translate converts v to settings. The error joins all problems.
func Translate(v Values) (*Translation, error) {
	v = maps.Clone(v)
	t := &Translation{values: v}
	t.translateTLS()
	for i := range Flags {
		f := &Flags[i]
		value, ok := v[f.Name]
		if !ok || value == f.Default && f.Name != "listen-client-urls" {
			continue // that one may say that there is no TLS at the default address
		}
		switch f.Effect {
		case Refused:
			t.refuse("--%s is not supported: %s", f.Name, f.Text)
		case Ignored:
			t.Ignored = append(t.Ignored, Note{f.Name, f.Text})
		case Done:
			if translate := special[f.Name]; translate != nil {
				translate(t, value)
			} else if f.Setting != "" {
				t.add(f.Setting, value)
			}
		}
	}
	return t, errors.Join(t.problems...)
}

func (t *Translation) add(name, value string) {
	t.Settings = append(t.Settings, Setting{name, value})
}

func (t *Translation) refuse(format string, args ...any) {
	t.problems = append(t.problems, fmt.Errorf(format, args...))
}

// special lists the flags whose values need conversion.
var special = map[string]func(t *Translation, value string){
	"config-file": func(*Translation, string) {},
	"listen-client-urls": func(t *Translation, value string) {
		if more := t.values["listen-client-http-urls"]; more != "" {
			value += "," + more
		}
		t.addURLs("client", "listen-client-urls", value)
	},
	"listen-client-http-urls": func(t *Translation, value string) {
		if own := t.values["listen-client-urls"]; own == "" ||
			own == Find("listen-client-urls").Default {
			t.addURLs("client", "listen-client-http-urls",
				Find("listen-client-urls").Default+","+value)
		}
	},
	"listen-metrics-urls": func(t *Translation, value string) {
		t.addURLs("metrics", "listen-metrics-urls", value)
	},
	"listen-peer-urls": func(t *Translation, value string) {
		t.addPeer("peer", "listen-peer-urls", value)
	},
	"initial-advertise-peer-urls": func(t *Translation, value string) {
		t.addPeer("advertise-peer", "initial-advertise-peer-urls", value)
	},
	"advertise-client-urls": (*Translation).advertiseClient,
	"initial-cluster":       (*Translation).initialCluster,
	"initial-cluster-state": func(t *Translation, value string) {
		if value != "existing" {
			t.refuse("--initial-cluster-state is %q, it must be new or existing", value)
		}
		t.add("initial-cluster-state", value)
	},
	"trusted-ca-file": func(t *Translation, value string) {
		t.add("client-ca-file", value)
		t.add("client-cert-required", "true")
		t.add("client-cert-sign-in", cmp.Or(t.values["client-cert-auth"], "false"))
	},
	"client-cert-auth": func(t *Translation, value string) {
		if t.values["trusted-ca-file"] == "" {
			t.add("client-cert-required", value)
		}
	},
	"peer-cert-allowed-cn":         func(*Translation, string) {}, // see translateTLS
	"peer-cert-allowed-hostname":   func(*Translation, string) {},
	"client-cert-allowed-hostname": func(*Translation, string) {},
	"quota-backend-bytes": func(t *Translation, value string) {
		if bytes, err := strconv.ParseInt(value, 10, 64); err == nil && bytes < 0 {
			value = "0" // as in etcd, which has no limit then
		}
		t.add("quota-backend-bytes", value)
	},
	"log-level": func(t *Translation, value string) {
		if value == "panic" || value == "dpanic" || value == "fatal" {
			value = "error"
		}
		t.add("log-level", value)
	},
	"log-format": func(t *Translation, value string) {
		if value == "console" {
			value = "text"
		}
		t.add("log-format", value)
	},
	"auth-token":      (*Translation).authToken,
	"auth-token-ttl":  (*Translation).authTokenTTL,
	"unsafe-no-fsync": func(t *Translation, _ string) { t.add("durability", "os") },
}

// readURLs reads a list of URLs, which may have a host and a port each.
func (t *Translation) readURLs(flag, text string) []*url.URL {
	var list []*url.URL
	for item := range strings.SplitSeq(text, ",") {
		u, err := url.Parse(strings.TrimSpace(item))
		switch {
		case err == nil && (u.Scheme == "unix" || u.Scheme == "unixs"):
			t.refuse("--%s has %s, and there are no Unix sockets here: write http://127.0.0.1:PORT",
				flag, item)
			return nil
		case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Port() == "" ||
			u.Path != "" && u.Path != "/":
			t.refuse("--%s has %q, it must be http://host:port or https://host:port", flag, item)
			return nil
		}
		list = append(list, u)
	}
	return list
}

func (t *Translation) addURLs(setting, flag, text string) {
	var items []string
	for _, u := range t.readURLs(flag, text) {
		items = append(items, u.Scheme+"://"+u.Host)
	}
	if len(items) > 0 {
		t.add(setting, strings.Join(items, ","))
	}
}

// addPeer translates a peer URL. TLS applies to the whole peer port, not to single URLs.
func (t *Translation) addPeer(setting, flag, text string) {
	list := t.readURLs(flag, text)
	switch {
	case len(list) > 1:
		t.refuse("--%s has %d URLs, and nodes speak at one address here: write one, such as "+
			"http://0.0.0.0:2380 for every interface", flag, len(list))
	case len(list) == 1 && t.isSecured(flag, list[0]):
		t.add(setting, list[0].Host)
	}
}

// isSecured checks that an https peer URL has TLS configured, and records a problem if not.
func (t *Translation) isSecured(flag string, u *url.URL) bool {
	files := t.values["peer-trusted-ca-file"] + t.values["peer-cert-file"]
	if u.Scheme == "https" && files == "" && !t.TLS.PeerAuto {
		t.refuse("--%s has %s, which needs --peer-cert-file or --peer-auto-tls", flag, u)
		return false
	}
	return true
}

func (t *Translation) advertiseClient(value string) {
	list := t.readURLs("advertise-client-urls", value)
	if len(list) == 0 {
		return
	}
	isRemote := func(u *url.URL) bool {
		return u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()
	}
	chosen := list[max(0, slices.IndexFunc(list, isRemote))]
	t.add("advertise-client", chosen.Scheme+"://"+chosen.Host)
}

func (t *Translation) initialCluster(value string) {
	var members, names []string
	for item := range strings.SplitSeq(value, ",") {
		name, address, ok := strings.Cut(strings.TrimSpace(item), "=")
		if !ok {
			t.refuse("--initial-cluster has %q, it must be name=http://host:port", item)
			return
		}
		if name == "" && t.values["initial-cluster-state"] == "existing" {
			continue // it was added before, and has never started
		}
		if slices.Contains(names, name) {
			t.refuse("--initial-cluster has %s twice, and nodes speak at one address here", name)
			return
		}
		list := t.readURLs("initial-cluster", address)
		if len(list) == 0 || !t.isSecured("initial-cluster", list[0]) {
			return
		}
		names = append(names, name)
		members = append(members, name+"="+list[0].Host)
	}
	t.add("initial-cluster", strings.Join(members, ","))
}

// FlagOf returns the flag for a setting of miruvor start, or "".
func FlagOf(setting string) string {
	if strings.HasPrefix(setting, "jwt-") {
		return "auth-token"
	}
	for i := range Flags {
		if Flags[i].Setting == setting {
			return Flags[i].Name
		}
	}
	return ""
}
