package feature

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Feature is a row of the table.
type Feature uint8

// String returns the feature's name in the manual.
func (f Feature) String() string { return table[f].name }

// Level returns the lowest level that has the feature.
func (f Feature) Level() wire.Level { return table[f].level }

// In reports whether a node of a level has the feature.
func (f Feature) In(level wire.Level) bool { return level >= f.Level() }

// Release returns the first release that has the feature, such as "0.3.0".
func (f Feature) Release() string {
	i := 0
	for !f.In(releases[i].level) {
		i++
	}
	return releases[i].name
}

// Format returns the least format of a data directory that has used the feature, 0 for any.
func (f Feature) Format() int { return table[f].format }

// FormatMax returns the newest format of a data directory.
func FormatMax() (format int) {
	for f := range count {
		format = max(format, f.Format())
	}
	return format
}

// WithFormat returns the first feature that has a format, or the newest one for an unknown format.
func WithFormat(format int) Feature {
	for f := range count {
		if f.Format() == format {
			return f
		}
	}
	return count - 1
}

// Missing returns the kv.ErrInvalid for a node whose request or answer shows that it lacks the
// feature.
func (f Feature) Missing() error {
	return kv.Invalid("a node has an earlier version of Miruvor than %s, without %v; finish the "+
		"upgrade", f.Release(), f)
}

// Scope says which nodes must have a feature before it is used. Each includes those before it.
type Scope uint8

const (
	// Server is the node that gets a request. Nothing is checked before: the answer shows whether
	// it has the feature, and Missing says so.
	Server Scope = iota
	// Replicas are the nodes that have a replica of any shard now. Since 0.2.0 replicas move during
	// an upgrade, so this is not enough for anything new that is stored.
	Replicas
	// Running adds the members that have told their level, and all founders until the map first
	// changes. So a spare member that never starts holds nothing back.
	Running
	// Members are all members, also those that are down. It is for what is stored.
	Members

	scopes
)

// Support has the lowest level in each scope of a cluster. The zero value has no feature.
type Support [scopes]wire.Level

// All returns the support of a cluster whose nodes have the same level.
func All(level wire.Level) (s Support) {
	for scope := range s {
		s[scope] = level
	}
	return s
}

// Add counts a node of a level in a scope, and in those that include it.
func (s *Support) Add(scope Scope, level wire.Level) {
	for ; scope < scopes; scope++ {
		s[scope] = min(s[scope], level)
	}
}

// Has reports whether the cluster may use a feature.
func (s Support) Has(f Feature) bool { return f.In(s[table[f].needs]) }

// Check returns kv.ErrNotReady, with the feature's refusal, unless the cluster may use it.
func (s Support) Check(f Feature) error {
	if s.Has(f) {
		return nil
	}
	return kv.Because(kv.ErrNotReady,
		"%s once all nodes of the cluster are connected, and run Miruvor %s or later",
		cmp.Or(table[f].refusal, f.String()+" can be used"), f.Release())
}
