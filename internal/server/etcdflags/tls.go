package etcdflags

import (
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/notation"
)

// TLS has the TLS flags for which miruvor start has no setting.
type TLS struct {
	// PeerAuto is --peer-auto-tls, PeerCertRequired --peer-client-cert-auth, and PeerAnyHost
	// --peer-skip-client-san-verification.
	PeerAuto, PeerCertRequired, PeerAnyHost bool
	// SelfSignedYears is 0 by default.
	SelfSignedYears uint64
}

// clientAllowedCN is the key in Values for a setting that etcd has only in its configuration file.
const clientAllowedCN = "client-cert-allowed-cn"

// translateTLS translates the TLS flags that depend on each other. It runs before the others.
func (t *Translation) translateTLS() {
	t.dropUnusedTLS()
	v := t.values
	t.TLS = TLS{
		PeerAuto:         v["peer-auto-tls"] == "true",
		PeerCertRequired: v["peer-client-cert-auth"] == "true",
		PeerAnyHost:      v["peer-skip-client-san-verification"] == "true",
	}
	if text, ok := v["self-signed-cert-validity"]; ok {
		const yearsMax = 250 // a time.Duration holds 292
		years, err := strconv.ParseUint(text, 0, 64)
		if err != nil {
			t.refuse("--self-signed-cert-validity is %q, it must be a number of years", text)
		}
		t.TLS.SelfSignedYears = min(years, yearsMax)
	}
	t.addAllowedNames("client")
	t.addAllowedNames("peer")
}

// dropUnusedTLS drops the flags that etcd does not use because of other flags.
func (t *Translation) dropUnusedTLS() {
	v := t.values
	urls := strings.ToLower(
		v["listen-client-urls"] + v["listen-client-http-urls"] + v["listen-metrics-urls"])
	isSecure := strings.Contains(urls, "https:") || strings.Contains(urls, "unixs:")
	switch {
	case v["listen-client-urls"] != "" && !isSecure:
		t.warnOfOpenPort("client-cert-auth", "trusted-ca-file", "client-crl-file")
		t.drop("no URL for clients is https", "cert-file", "key-file", "trusted-ca-file",
			"client-cert-auth", "auto-tls", "client-crl-file")
	case v["cert-file"] != "":
		t.drop("there is a certificate", "auto-tls")
	case v["auto-tls"] == "true" && v["trusted-ca-file"] == "":
		t.warnOfOpenPort("client-cert-auth")
		t.drop("--auto-tls verifies no certificates", "client-cert-auth")
	}
	switch {
	case v["peer-cert-file"] != "":
		t.drop("there is a certificate", "peer-auto-tls")
	case v["peer-auto-tls"] == "true":
		t.drop("--peer-auto-tls verifies no certificates", "peer-trusted-ca-file", "peer-crl-file",
			"peer-client-cert-auth", "peer-cert-allowed-cn", "peer-cert-allowed-hostname")
	}
}

// warnOfOpenPort warns of flags that are meant to keep clients out, and will be dropped.
func (t *Translation) warnOfOpenPort(flags ...string) {
	for _, flag := range flags {
		if t.values.Get(flag) != Find(flag).Default {
			t.Warnings = append(t.Warnings, "--"+flag+" keeps nobody out: that needs an https "+
				"URL in --listen-client-urls, and a CA")
		}
	}
}

// drop treats flags as ignored.
func (t *Translation) drop(reason string, flags ...string) {
	for _, flag := range flags {
		if value, ok := t.values[flag]; ok && value != Find(flag).Default {
			t.Ignored = append(t.Ignored, Note{flag, reason})
			delete(t.values, flag)
		}
	}
}

// addAllowedNames translates both flags that restrict the certificates on a port.
func (t *Translation) addAllowedNames(port string) {
	var names []string
	for _, name := range notation.List(t.values[port+"-cert-allowed-cn"]) {
		names = append(names, "cn:"+name)
	}
	for _, name := range notation.List(t.values[port+"-cert-allowed-hostname"]) {
		names = append(names, "host:"+name)
	}
	if len(names) > 0 {
		t.add(port+"-allowed-names", strings.Join(names, ","))
	}
}
