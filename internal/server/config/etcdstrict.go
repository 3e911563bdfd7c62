package config

import (
	"slices"

	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// A directory for which datadir.IsStrict is true has run by stricter rules than etcd's: a
// certificate alone has required TLS, and --cors * has allowed no web page. The same flags would
// now let more callers in, so the node refuses them.

// checkUsesTLS objects to a port that has a certificate, but no URL with TLS.
func (r *resolver) checkUsesTLS(port string, bound []netaddr.URL) {
	if !slices.ContainsFunc(bound, hasTLS) {
		r.refuseLostTLS("listen-"+port+"-urls", bound)
		r.unwiseIf(true, "--%s has no https URL, and needs no TLS though there is a certificate "+
			"for it", port)
	}
}

// refuseLostTLS refuses the plain URLs of one of etcd's flags, if they have had TLS so far.
func (r *resolver) refuseLostTLS(flag string, urls []netaddr.URL) {
	r.refuseIf(r.strict && slices.ContainsFunc(urls, isPlain), "--%s has a URL without TLS, but "+
		"the node in %s has required TLS there so far. Write https:// in its URLs", flag, r.Dir)
}

// sites returns the web pages that may call the node.
func (r *resolver) sites() Sites {
	allowsAll := slices.Contains(r.Sites.Origins, "*")
	r.refuseIf(r.strict && allowsAll, "--cors * lets every web page call the node, but the node "+
		"in %s has allowed none so far. Leave --cors out, or list the origins", r.Dir)
	r.unwiseIf(allowsAll,
		"--cors * lets every web page call the node, from any browser that can reach it")
	return r.Sites
}
