package httpapi

import (
	"net/http"
	"strings"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// withCredentials returns a request whose context has its credentials: a user name and
// a password, or a token. If they are needed neither for authentication nor for a log,
// it returns r.
func withCredentials(r *http.Request, users *auth.Keeper) *http.Request {
	c := auth.Credentials{Tenant: r.Header.Get(kvjson.TenantHeader)}
	if users == nil || users.Open() && c.Tenant == "" && !users.HasAuditLog() {
		return r
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if strings.EqualFold(scheme, "Bearer") {
		c.Token = strings.TrimSpace(token)
	} else if user, password, ok := r.BasicAuth(); ok {
		c.User, c.Password = user, password
	} else {
		c.CommonName = certs.ClientName(r.Context())
	}
	ctx := admission.WithAccount(r.Context(), users.Account(r.Context(), c))
	return r.WithContext(auth.NewContext(ctx, c))
}
