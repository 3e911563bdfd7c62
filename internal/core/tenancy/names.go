package tenancy

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
)

var validName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// CheckName returns kv.ErrInvalid unless a new tenant may have the name.
func CheckName(name string) error {
	switch {
	case name == DefaultName:
		return kv.Invalid("the name %q stands for the keys outside all tenants", name)
	case !validName().MatchString(name):
		return kv.Invalid("the tenant's name is %.140q; it must have 1 to 128 letters, digits, "+
			"dots, hyphens or underscores, and begin with a letter or digit", name)
	}
	return nil
}

// NameFor returns the name for the tenant of a prefix: a for /a/, and a-b for /a/b/.
func NameFor(m *placement.Map, prefix []byte) string {
	name := string(bytes.ReplaceAll(bytes.Trim(prefix, "/"), []byte("/"), []byte("-")))
	hasIt := func(e *placement.Tenant) bool {
		return e.Name == name && e.State != placement.Detached
	}
	if CheckName(name) != nil || find(m, hasIt) != nil {
		return fmt.Sprintf("prefix-%.6x", sha256.Sum256(prefix))
	}
	return name
}
