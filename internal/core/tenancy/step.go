package tenancy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Demand is what the record of users asks of the catalog.
type Demand struct {
	Listing
	// Wanted are prefixes that should become tenants: see Catalog.Claimable.
	Wanted []string
	// Full is the error for these, if there is no room for another tenant.
	Full error
	// Unused are the shards of the tenants with a prefix that have no user.
	Unused []kv.ShardID
}

// Kind is a kind of Action.
type Kind string

// The kinds.
const (
	// Import runs Listing.Import, and then drops the listing.
	Import Kind = "import"
	// Clear deletes the default tenant's copy of the keys of Shard.
	Clear Kind = "clear"
	// Release removes Shard if it is empty.
	Release Kind = "release"
	// Claim makes a tenant of Prefix.
	Claim Kind = "claim"
)

// Action is work that no command waits for. Several nodes may do the same at once.
type Action struct {
	Kind   Kind
	Shard  kv.ShardID
	Prefix string
}

// String says what the action is to do.
func (a Action) String() string {
	switch a.Kind {
	case Clear:
		return fmt.Sprintf("delete the default tenant's old copy of %q", a.Prefix)
	case Release:
		return fmt.Sprintf("remove the unused tenant of %q", a.Prefix)
	case Claim:
		return fmt.Sprintf("make a tenant of %q", a.Prefix)
	}
	return "move the tenants into the catalog"
}

// Step returns the actions that are due. A listing is imported before all others, which know only
// the catalog.
func Step(m *placement.Map, d *Demand) (due []Action) {
	if d.NeedsImport(m) {
		return []Action{{Kind: Import}}
	}
	for i := range m.Tenants {
		switch s := &m.Tenants[i]; {
		case s.Tenant.Lost: // the default tenant's copy may be the last
		case s.Tenant.State == placement.Clearing:
			due = append(due, Action{Clear, s.ID, string(s.Tenant.Prefix)})
		case s.Tenant.Job == 0 && slices.Contains(d.Unused, s.ID):
			due = append(due, Action{Release, s.ID, string(s.Tenant.Prefix)})
		}
	}
	for _, prefix := range d.Wanted {
		due = append(due, Action{Kind: Claim, Prefix: prefix})
	}
	return due
}

// Claimable returns those of some prefixes that can become tenants. Of two that overlap it takes
// the first. One that encloses two separate others is taken for an administrator's.
func (c *Catalog) Claimable(prefixes []string) (chosen []string) {
	sorted := slices.Compact(slices.Sorted(slices.Values(prefixes)))
	for _, p := range prefixes {
		overlaps := func(q string) bool { return overlap([]byte(p), []byte(q)) }
		first, second := c.Owners(kv.PrefixRange([]byte(p)))
		if first == Default && second == Default && !enclosesTwo(sorted, p) &&
			!slices.ContainsFunc(chosen, overlaps) {
			chosen = append(chosen, p)
		}
	}
	return chosen
}

func enclosesTwo(sorted []string, prefix string) bool {
	i, _ := slices.BinarySearch(sorted, prefix)
	for i++; i < len(sorted) && strings.HasPrefix(sorted[i], prefix); i++ {
		if !strings.HasPrefix(sorted[i], sorted[i-1]) {
			return true
		}
	}
	return false
}

// Sighting is what the nodes have said about a job.
type Sighting struct {
	// Silent is how long no node has reported it. Gone means that all nodes have denied it.
	Silent time.Duration
	Gone   bool
	// InState is how long it has been in its state.
	InState time.Duration
}

const (
	// A job that pauses requests is abandoned sooner than one that only fills a shard.
	pausingSilenceMax = time.Second
	fillingSilenceMax = 15 * time.Second
	// claimPauseMax bounds the pause of a prefix, in case its job waits for a shard that is down.
	claimPauseMax = 30 * time.Second
)

// IsOverdue reports whether the job of an entry is to be abandoned. A mistake only costs its work.
func IsOverdue(e *placement.Tenant, s Sighting) bool {
	if e.State == placement.Filling {
		return s.Gone || s.Silent > fillingSilenceMax
	}
	return s.Gone || s.Silent > pausingSilenceMax || isTakingPrefix(e) && s.InState > claimPauseMax
}
