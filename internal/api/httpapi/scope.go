package httpapi

import (
	"net/http"
	"strings"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// scope says what a route does if a request names a tenant in its header.
type scope uint8

const (
	// ofCluster refuses all but the default tenant.
	ofCluster scope = iota
	// inTenant acts there.
	inTenant
	// shownInTenant reads the cluster as that tenant sees it, and is ofCluster for changes.
	shownInTenant
	// inPath is ofCluster, but accepts the tenant that the path names.
	inPath
	// anyTenant has the same answer for all, and changes no tenant.
	anyTenant
)

// check returns an error if the route would ignore the tenant of a request.
func (s scope) check(r *http.Request) error {
	asked := r.Header.Get(kvjson.TenantHeader)
	switch {
	case s == inTenant, s == anyTenant:
	case s == shownInTenant && (r.Method == http.MethodGet || r.Method == http.MethodHead):
	case s == inPath && strings.HasPrefix(r.URL.Path+"/", tenantRoute+asked+"/"):
	default:
		return auth.RefuseTenant("this route", asked)
	}
	return nil
}
