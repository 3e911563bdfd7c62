package etcdflags

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server/discovery"
)

// discovery translates the flags that begin with discovery-.
func (t *Translation) discovery() {
	v := t.values
	domain, token := v["discovery-srv"], v["discovery-token"]
	switch {
	case (token == "") != (v["discovery-endpoints"] == ""):
		t.refuse("--discovery-token and --discovery-endpoints go together")
	case domain == "" && token == "":
	case t.Members != "", domain != "" && token != "":
		t.refuse("give only one of --initial-cluster, --discovery-srv and --discovery-endpoints")
	case domain != "":
		t.Discovery = &discovery.Settings{Domain: domain, Suffix: v["discovery-srv-name"]}
	default:
		t.Discovery = &discovery.Settings{Token: token, Service: t.discoveryService()}
		t.add("initial-cluster-token", token)
	}
}

func (t *Translation) discoveryService() clientv3.ConfigSpec {
	get := func(name string) string { return t.values.Get("discovery-" + name) }
	duration := func(name string) time.Duration {
		d, err := time.ParseDuration(get(name))
		if err != nil {
			t.refuse("--discovery-%s is %q, it must be a duration like 5s", name, get(name))
		}
		return d
	}
	return clientv3.ConfigSpec{
		Endpoints:   notation.List(get("endpoints")),
		DialTimeout: duration("dial-timeout"), RequestTimeout: duration("request-timeout"),
		KeepAliveTime: duration("keepalive-time"), KeepAliveTimeout: duration("keepalive-timeout"),
		Auth: &clientv3.AuthConfig{Username: get("user"), Password: get("password")},
		Secure: &clientv3.SecureConfig{
			Cert: get("cert"), Key: get("key"), Cacert: get("cacert"),
			InsecureTransport:  get("insecure-transport") == "true",
			InsecureSkipVerify: get("insecure-skip-tls-verify") == "true",
		},
	}
}
