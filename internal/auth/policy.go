package auth

import (
	"cmp"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/crypto/bcrypt"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/meter"
)

// Policy says how users sign in. The zero value is the default. All nodes of a cluster
// should have the same.
type Policy struct {
	// JWT signs and verifies tokens instead of Miruvor's own, unless it is nil.
	JWT *JWT
	// TokenTTL is how long a token is valid after its last use, a JWT after sign-in; 0 is a day.
	TokenTTL time.Duration
	// BcryptCost is the cost of new passwords; 0 is 10, which takes some 50 ms of CPU
	// time. Each increment doubles the time.
	BcryptCost int
	// IgnoreCommonNames keeps client certificates from signing users in.
	IgnoreCommonNames bool
	// PrefixTenants makes a tenant of each prefix that is all that a user may use.
	PrefixTenants bool
	// CompactsByCount says that automatic compaction keeps a number of revisions.
	CompactsByCount bool
	// ReadOnly refuses clients' changes of users, roles and tenants.
	ReadOnly bool
	// Temp is the directory for temporary files.
	Temp string
	// Registry gets the metrics of package hosting, unless it is nil.
	Registry prometheus.Registerer
	// Timers are the node's; nil is the defaults.
	Timers *timing.Timers
	// Meter gets each call of a client, unless it is nil.
	Meter *meter.Meter
	// Sharer gets the shares of the users, unless it is nil.
	Sharer Sharer
	// RootReset is polled, unless it is nil.
	RootReset RootReset
	// AuditLog gets a line for each call of a client, unless it is nil. It must not block.
	AuditLog io.Writer
	// AuditChanges logs calls that change nothing only if they are refused.
	AuditChanges bool
}

// The bounds of Policy.BcryptCost. A higher cost would exceed the request timeout.
const (
	BcryptCostMin = bcrypt.MinCost
	BcryptCostMax = 16
)

const defaultTokenTTL = 24 * time.Hour

func (p Policy) tokenTTL() time.Duration { return cmp.Or(p.TokenTTL, defaultTokenTTL) }

func (p Policy) bcryptCost() int { return cmp.Or(p.BcryptCost, bcrypt.DefaultCost) }
