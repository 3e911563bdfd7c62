package lifecycle

import (
	"fmt"
	"maps"
	"slices"
)

// EtcdPasswords has hashes of the two parts of some users' bcrypt hashes.
type EtcdPasswords struct {
	Salts   uint64 `json:"salts"`
	Digests uint64 `json:"digests"`
}

// contradict reports whether only one part differs. Hashing a password again changes both.
func (p EtcdPasswords) contradict(other EtcdPasswords) bool {
	return (p.Salts == other.Salts) != (p.Digests == other.Digests)
}

// objectToPasswords demands a majority for each group of m's passwords. But each member of etcd 3.4
// drew its own salts. So a group also passes if that explains its differences, and no majority is
// possible, even with the voters that were not compared.
func (c comparison) objectToPasswords(m *EtcdState) string {
	if m.isRestored() { // passwords change without a new revision
		return ""
	}
	compared := slices.DeleteFunc(slices.Clone(c.present), func(o *EtcdState) bool {
		return !areComparable(m, o) || o.Data.Users != m.Data.Users
	})
	for _, group := range slices.Sorted(maps.Keys(m.Data.Passwords)) {
		own, votes := m.Data.Passwords[group], map[EtcdPasswords]int{}
		for _, o := range compared {
			votes[o.Data.Passwords[group]]++
		}
		if 2*votes[own] > c.voters {
			continue
		}
		most := 0
		for _, o := range compared {
			theirs := o.Data.Passwords[group]
			if own.contradict(theirs) {
				return explainDifference(m, o, "passwords")
			}
			most = max(most, votes[theirs])
		}
		if unknown := c.voters - len(compared); 2*(most+unknown) > c.voters {
			return fmt.Sprintf("no majority confirms the passwords of %v: a member is damaged, or "+
				"etcd 3.4 has set them. %s", m.Self, adviceChoose)
		}
	}
	return ""
}

func passwordsDiffer(a, b *EtcdState) bool {
	return areComparable(a, b) && !a.isRestored() && !maps.Equal(a.Data.Passwords, b.Data.Passwords)
}
