package pairfile

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// bookkeeping has the fields that a store sets by itself with each write.
var bookkeeping = []string{
	"create_revision", "mod_revision", "version", "CreateIndex", "ModifyIndex", "LockIndex",
}

// isOfKey reports whether a field or column says how a store is to keep the key. The choice of the
// value's column lets only the others go.
func isOfKey(name string) bool {
	return slices.Contains([]string{"lease", "ttl", "flags", "session"}, strings.ToLower(name))
}

// checkUnused refuses a field or column that is neither the key nor the value, and says something
// of the key: a lease, a time to live or flags, for example. A pair has no room for that.
func (o *Options) checkUnused(name, text string) error {
	isIt := func(other string) bool { return strings.EqualFold(strings.TrimSpace(other), name) }
	if slices.Contains([]string{"", "0", "null", "false"}, strings.TrimSpace(text)) ||
		slices.ContainsFunc(o.Drop, isIt) {
		return nil
	}
	return &Choice{Option: "drop", Field: name, text: fmt.Sprintf("%q is %s, and only keys and "+
		"values are stored: say that it may be lost", name, shortened(text))}
}

// checkMembers calls checkUnused with all members of an object but its key and its value.
func (o *Options) checkMembers(members []member, key, value string) error {
	isOfStore := has(members, "mod_revision") || has(members, "ModifyIndex")
	for _, m := range members {
		name := strings.TrimSuffix(m.name, "_base64")
		if name == key || name == value || isOfStore && slices.Contains(bookkeeping, name) {
			continue
		}
		if err := o.checkUnused(m.name, strings.Trim(string(m.value), `"`)); err != nil {
			return err
		}
	}
	return nil
}

// base64Doubt finds a file that does not say whether its values are in base64, and could mean both.
type base64Doubt struct {
	// hasPlain is true after a value that can't be base64. hasEncoded is true after one that
	// hardly is anything else, unlike "true" or "1234".
	hasPlain, hasEncoded bool
}

// add takes the JSON of a value.
func (d *base64Doubt) add(raw json.RawMessage) {
	var text string
	if d.hasPlain = d.hasPlain || json.Unmarshal(raw, &text) != nil; d.hasPlain {
		return
	}
	data, err := base64.StdEncoding.DecodeString(text)
	isText := len(data) > 0 && utf8.Valid(data) && !strings.ContainsFunc(string(data), isControl)
	d.hasPlain, d.hasEncoded = err != nil, d.hasEncoded || isText || strings.HasSuffix(text, "=")
}

func isControl(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }

// check is for the end of the file.
func (d *base64Doubt) check() error {
	if d.hasPlain || !d.hasEncoded {
		return nil
	}
	return choice("base64", "all values may be in base64, as for consul kv import: say whether "+
		"they are")
}
