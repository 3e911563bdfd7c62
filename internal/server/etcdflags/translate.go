package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/server/discovery"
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
	// Warnings are for the log.
	Warnings []string
	TLS      TLS
	// LearnersMax is nil unless --max-learners is given.
	LearnersMax *int
	// Members is --initial-cluster. Discovery, unless nil, says where to find them instead.
	Members   string
	Discovery *discovery.Settings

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
		value := v[f.Name]
		if value == "" || value == f.Default && !strings.HasSuffix(f.Name, "-urls") {
			continue // a missing URL follows from the others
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
	for _, name := range obsolete {
		if _, ok := v[name]; ok {
			t.Ignored = append(t.Ignored, Note{name, "it has no effect in etcd either"})
		}
	}
	t.timers()
	t.compareInterval()
	t.discovery()
	t.maxLearners()
	return t, errors.Join(t.problems...)
}

// maxLearners translates a flag that counts even with etcd's default value.
func (t *Translation) maxLearners() {
	if text := t.values["max-learners"]; text != "" {
		count, err := strconv.Atoi(text)
		if err != nil {
			t.refuse("--max-learners is %q, it must be a number", text)
		}
		t.LearnersMax = &count
	}
}

func (t *Translation) add(name, value string) {
	t.Settings = append(t.Settings, Setting{name, value})
}

// addDefault adds the setting of a flag that has etcd's default, where ours is another.
func (t *Translation) addDefault(flag string) {
	f := Find(flag)
	if value, given := t.values[flag]; !given || value == f.Default {
		t.add(f.Setting, f.Default)
	}
}

func (t *Translation) refuse(format string, args ...any) {
	t.problems = append(t.problems, fmt.Errorf(format, args...))
}

// special lists the flags whose values need conversion.
var special = map[string]func(t *Translation, value string){
	"config-file": func(*Translation, string) {},
	"listen-client-urls": func(t *Translation, value string) {
		if t.values["listen-client-http-urls"] == "" {
			t.add("client", value)
		}
	},
	"listen-client-http-urls": func(t *Translation, value string) {
		t.add("client", t.values.Get("listen-client-urls")+","+value)
	},
	"initial-cluster": func(t *Translation, value string) { t.Members = value },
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
	"warning-apply-duration": func(t *Translation, value string) {
		t.add("slow-request", value)
		t.addDefault("warning-unary-request-duration")
	},
	"enable-distributed-tracing": func(t *Translation, value string) {
		t.add("tracing", value)
		t.addDefault("distributed-tracing-service-name")
	},
	"quota-backend-bytes": func(t *Translation, value string) {
		if bytes, err := strconv.ParseInt(value, 10, 64); err == nil && bytes < 0 {
			value = "0" // as in etcd, which has no limit then
		}
		t.add("quota-backend-bytes", value)
	},
	"log-level": func(t *Translation, value string) {
		switch value = strings.ToLower(value); value {
		case "panic", "dpanic", "fatal":
			value = "error"
		case "warning":
			value = "warn"
		}
		t.add("log-level", value)
	},
	"log-format": func(t *Translation, value string) {
		if value == "console" {
			value = "text"
		}
		t.add("log-format", value)
	},
	"heartbeat-interval":      func(*Translation, string) {}, // see timers
	"election-timeout":        func(*Translation, string) {},
	"corrupt-check-time":      func(*Translation, string) {}, // see compareInterval
	"compact-hash-check-time": func(*Translation, string) {},
	"auth-token":              (*Translation).authToken,
	"auth-token-ttl":          (*Translation).authTokenTTL,
	"unsafe-no-fsync":         func(t *Translation, _ string) { t.add("durability", "os") },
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
