package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// TenantChange changes a tenant. What is missing stays as it is.
type TenantChange struct {
	// Users exist already, and join the tenant.
	Users      []string  `json:"users,omitempty"`
	QuotaBytes *int64    `json:"quota_bytes,omitempty"`
	Share      *kv.Share `json:"share,omitempty"`
	Follow     *Source   `json:"follow,omitempty"`
}

// Source is what a tenant follows. Certificates and the key are in PEM.
type Source struct {
	Endpoints []string `json:"endpoints"`
	User      string   `json:"user,omitempty"`
	Password  string   `json:"password,omitempty"`
	// Tenant is the one that root chooses at the source.
	Tenant    string `json:"tenant,omitempty"`
	Authority string `json:"cacert,omitempty"`
	Cert      string `json:"cert,omitempty"`
	Key       string `json:"key,omitempty"`
}

// TenantRequest creates a tenant. Without Users it adds a user of the same name.
type TenantRequest struct {
	Name string `json:"name"`
	TenantChange
	// Password is generated if it is missing, unless the user signs in with a certificate.
	Password   string `json:"password,omitempty"`
	NoPassword bool   `json:"no_password,omitempty"`
	// Prefix moves these keys out of the default tenant, with the users who may use no others.
	Prefix string `json:"prefix,omitempty"`
	// Adopt takes the detached shard of this name instead of a new one.
	Adopt bool `json:"adopt,omitempty"`
}

// CreatedTenant has the credentials for a new tenant.
type CreatedTenant struct {
	Name  string     `json:"name"`
	Shard kv.ShardID `json:"shard"`
	User  string     `json:"user"`
	// Password is set if it was generated. The cluster keeps only its hash.
	Password string `json:"password,omitempty"`
}

// The states of a Tenant, beside those of kv.FollowState. docs/reference/tenants.md explains them.
const (
	TenantServing     = "serving"
	TenantUnavailable = "unavailable"
	TenantFilling     = "filling"
	TenantDetached    = "detached"
	TenantDeleting    = "deleting"
	TenantLost        = "lost"
)

// Tenant describes a tenant, or a shard that has none.
type Tenant struct {
	Name         string      `json:"name"`
	Shard        kv.ShardID  `json:"shard"`
	State        string      `json:"state"`
	Prefix       string      `json:"prefix,omitempty"`
	PrefixBase64 []byte      `json:"prefix_base64,omitempty"`
	Users        []string    `json:"users"`
	Revision     kv.Revision `json:"revision"`
	Compacted    kv.Revision `json:"compacted"`
	Keys         int64       `json:"keys"`
	Bytes        int64       `json:"bytes"`
	QuotaBytes   int64       `json:"quota_bytes"`
	Share        kv.Share    `json:"share"`
	Alarms       []string    `json:"alarms,omitempty"`
	// Leader and Nodes are names.
	Leader string   `json:"leader,omitempty"`
	Nodes  []string `json:"nodes"`
	// Follow is nil unless it follows, did so, or is fenced.
	Follow *kv.FollowStatus `json:"follow,omitempty"`
}

// Tenants is a list of tenants: {"tenants":[…]}.
type Tenants struct {
	Tenants []Tenant `json:"tenants"`
}
