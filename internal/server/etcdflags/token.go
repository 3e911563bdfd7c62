package etcdflags

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// jwtOptions maps the options of --auth-token=jwt to settings.
var jwtOptions = map[string]string{
	"priv-key": "jwt-private-key", "pub-key": "jwt-public-key", "sign-method": "jwt-algorithm",
	"ttl": "token-ttl",
}

// jwtTTL is etcd's default lifetime of a JSON Web Token.
const jwtTTL = "5m"

// authToken translates --auth-token: simple, or jwt with comma-separated options.
func (t *Translation) authToken(value string) {
	items := strings.Split(value, ",")
	options, ttl := map[string]string{}, jwtTTL
	for _, item := range items[1:] {
		name, text, ok := strings.Cut(item, "=")
		if _, twice := options[name]; !ok || twice || strings.Contains(text, "=") {
			t.refuse("--auth-token has %q, it must be name=value, and each name once", item)
			return
		}
		options[name] = text
	}
	switch {
	case items[0] == "simple":
		return
	case items[0] != "jwt":
		t.refuse("--auth-token is %q, it must begin with simple or jwt", value)
		return
	case options["sign-method"] == "":
		t.refuse("--auth-token needs sign-method=RS256 or the like for jwt")
		return
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		switch setting := jwtOptions[name]; {
		case setting == "":
			t.Ignored = append(t.Ignored, Note{"auth-token", "etcd has no option " + name})
		case options[name] == "":
		case name == "ttl":
			ttl = options[name]
		default:
			t.add(setting, options[name])
		}
	}
	t.add("token-ttl", ttl)
}

// authTokenTTL translates the lifetime of simple tokens, in seconds.
func (t *Translation) authTokenTTL(value string) {
	if strings.HasPrefix(t.values["auth-token"], "jwt") {
		return
	}
	if _, err := strconv.ParseUint(value, 10, 32); err != nil {
		t.refuse("--auth-token-ttl is %q, it must be a number of seconds", value)
		return
	}
	t.add("token-ttl", value+"s")
}
