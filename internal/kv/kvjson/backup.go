package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// ErrorTrailer says why a backup ends early, to a client that accepts trailers.
const ErrorTrailer = "Miruvor-Error"

// RestoredTenant is the result of a restore or a rewind.
type RestoredTenant struct {
	Name  string     `json:"name"`
	Shard kv.ShardID `json:"shard"`
	// From is the revision of the restored keys, and Revision the tenant's current one.
	From      kv.Revision `json:"from_revision"`
	Revision  kv.Revision `json:"revision"`
	Compacted kv.Revision `json:"compacted"`
	Keys      int64       `json:"keys"`
	Leases    int64       `json:"leases"`
	// Nameless means that the file does not say whose keys it has.
	Nameless bool `json:"nameless,omitempty"`
	// Saved is "PATH on NODE": the file with the data that was replaced. It is empty if the tenant
	// had none, or did not answer.
	Saved string `json:"saved,omitempty"`
	// Created is true for a new tenant. User and Password are set if it has a new user.
	Created  bool   `json:"created"`
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
}
