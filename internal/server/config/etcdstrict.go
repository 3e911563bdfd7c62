package config

import (
	"path/filepath"
	"slices"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// staysStrict reports whether the data directory keeps a rule that etcd lacks, and then warns.
func (r *resolver) staysStrict(rule string) bool {
	r.unwiseIf(r.strict, "%s, as at the earlier starts in this data directory. For etcd's "+
		"behaviour, delete %s and restart", rule, filepath.Join(r.Dir, datadir.StrictFile))
	return r.strict
}

// impliesTLS reports whether a port with a certificate requires TLS though none of its URLs does.
func (r *resolver) impliesTLS(flag string, bound []netaddr.URL) bool {
	if slices.ContainsFunc(bound, hasTLS) {
		return false
	}
	rule := "--" + flag + " has no https URL, and "
	r.unwiseIf(!r.strict, "%sneeds no TLS though there is a certificate for it", rule)
	return r.staysStrict(rule + "still requires TLS")
}

func setTLS(urls []netaddr.URL) {
	for i := range urls {
		urls[i].TLS = true
	}
}

func (r *resolver) sites() Sites {
	sites, isAny := r.Sites, func(origin string) bool { return origin == "*" }
	if slices.ContainsFunc(sites.Origins, isAny) && r.staysStrict("--cors * allows no web page") {
		sites.Origins = slices.DeleteFunc(slices.Clone(sites.Origins), isAny)
	}
	r.unwiseIf(slices.ContainsFunc(sites.Origins, isAny),
		"--cors * lets every web page call the node, from any browser that can reach it")
	return sites
}
