package auth

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// spans are the keys that a user may read or write.
type spans kv.RangeSet

// lowestKey is the first key that can exist.
var lowestKey = []byte{0}

// allow reports whether all keys of a range are allowed. As in etcd, a range without keys
// needs its start to be allowed.
func (s spans) allow(r kv.Range) bool {
	if len(r.Start) == 0 {
		r.Start = lowestKey
	}
	after, _ := slices.BinarySearchFunc(s, r.Start, func(span kv.Range, key []byte) int {
		if bytes.Compare(span.Start, key) <= 0 {
			return -1
		}
		return 1
	})
	return after > 0 && s[after-1].Contains(r.Start) && s[after-1].ContainsRange(r)
}

// rights are a user's permissions.
type rights struct {
	// root may do everything.
	root bool
	// outdated is true if the caller's JSON Web Token has another auth revision. As in
	// etcd, it is then valid for everything except access to keys.
	outdated    bool
	read, write spans
	// home is the user's tenant, nil if that is deleted. owner is true if it is not the default
	// tenant, and the user may read and write all its keys.
	home  *Tenant
	owner bool
	// view and paused are set in a view. paused means that the user may be passing to a tenant.
	view   *view
	paused bool
	// held is set in a view whose record has the user in Held.
	held bool
}

// rightsOf collects the permissions of a user's roles. Roles that don't exist have none.
func rightsOf(t *Tables, u *User) *rights {
	home := t.named(u.Tenant)
	switch {
	case home == nil:
		return &rights{}
	case home.HasOwnKeys() && !t.IsLimited(u):
		return &rights{home: home, owner: true, read: spans{{}}, write: spans{{}}}
	}
	var read, write []kv.Range
	for _, name := range u.Roles {
		i, found := t.findRole(name)
		if !found {
			continue
		}
		for _, p := range t.Roles[i].Permissions {
			if p.Access != Write {
				read = append(read, p.Keys())
			}
			if p.Access != Read {
				write = append(write, p.Keys())
			}
		}
	}
	r := &rights{home: home, read: spans(kv.JoinRanges(read)), write: spans(kv.JoinRanges(write))}
	if home == defaultTenant {
		r.root = u.Has(Root)
	} else {
		keys := kv.PrefixRange(home.Prefix)
		r.owner = r.mayRead(keys) && r.mayWrite(keys)
	}
	return r
}

func (r *rights) mayRead(keys kv.Range) bool  { return r.root || r.read.allow(keys) }
func (r *rights) mayWrite(keys kv.Range) bool { return r.root || r.write.allow(keys) }

// include reports whether r allows everything that o does.
func (r *rights) include(o *rights) bool {
	if r.root || o.root {
		return r.root
	}
	for _, span := range o.read {
		if !r.read.allow(span) {
			return false
		}
	}
	for _, span := range o.write {
		if !r.write.allow(span) {
			return false
		}
	}
	return true
}
