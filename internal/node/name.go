package node

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/lazy"
)

// nameBytesMax leaves room for a node's addresses in its hello.
const nameBytesMax = 1024

// plainName matches the names that are fit for paths, lists and labels without quotes.
var plainName = lazy.Regexp(`^[\w-][\w.-]{0,63}$`)

// isName reports whether any node may have a name.
func isName(name string) bool {
	return name != "" && len(name) <= nameBytesMax && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, unicode.IsControl)
}

// checkName returns an error for a name that the settings of this node may not have.
func (cl Cluster) checkName(name string) error {
	switch {
	case !cl.AsEtcd && !plainName().MatchString(name):
		return fmt.Errorf("%q must be 1 to 64 letters, digits, dots, dashes and underscores, "+
			"and not begin with a dot", name)
	case !isName(name):
		return fmt.Errorf("%q must be 1 to %d bytes of text, without control characters", name,
			nameBytesMax)
	}
	return nil
}

// lacksNames reports whether the members were found in the DNS. A node then knows only its own
// name, and calls the others after their addresses until the map has their names.
func (cl Cluster) lacksNames() bool {
	return slices.ContainsFunc(cl.Members, func(m Member) bool { return m.Name == m.Peer })
}

// label returns what all founders know a member by.
func (cl Cluster) label(m Member) string {
	if cl.lacksNames() {
		return m.Peer
	}
	return m.Name
}
