package auth

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// decoder is ParseTables for a series of records. Each has all users and roles, but differs from
// the last in few. An entry with the same text has the same value, so only the others are decoded.
// It is safe for concurrent use.
type decoder struct {
	mu sync.Mutex
	// data is the last record, and the other fields are its contents.
	data   []byte
	tables Tables
	users  decodedList[User]
	roles  decodedList[Role]
}

// decodedList has the entries of a JSON array, and the text of each.
type decodedList[T any] struct {
	entries []T
	texts   [][]byte
}

// recordHead matches what json.Marshal writes before the users and roles.
var recordHead = regexp.MustCompile(`^\{"revision":\d+,"enabled":(?:true|false)`)

// parse returns what ParseTables does. It keeps r.Data, and its results share memory.
func (d *decoder) parse(r kv.Record) (Tables, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.Version != 0 && (d.data != nil && bytes.Equal(r.Data, d.data) || d.advance(r.Data)) {
		return d.tables, nil
	}
	return ParseTables(r)
}

// advance makes data the last record. It returns false if that is invalid, or laid out otherwise
// than by json.Marshal.
func (d *decoder) advance(data []byte) bool {
	head := recordHead.Find(data)
	users, rest, usersOK := d.users.next(data[len(head):], `,"users":[`, userName)
	roles, rest, rolesOK := d.roles.next(rest, `,"roles":[`, roleName)
	var others struct {
		Tables
		// These are set only if the lists are not where they should be.
		Users json.RawMessage `json:"users"`
		Roles json.RawMessage `json:"roles"`
	}
	if head == nil || !usersOK || !rolesOK ||
		json.Unmarshal(slices.Concat(head, rest), &others) != nil ||
		others.Users != nil || others.Roles != nil {
		return false
	}
	d.data, d.tables, d.users, d.roles = data, others.Tables, users, roles
	d.tables.Users, d.tables.Roles = slices.Clip(users.entries), slices.Clip(roles.entries)
	return true
}

// next decodes the array that follows opening, if data begins with that, and returns the rest of
// data. Names serve only to find the old entry with which to compare a text.
func (old decodedList[T]) next(
	data []byte, opening string, name func(*T) string,
) (list decodedList[T], rest []byte, ok bool) {
	if data, ok = bytes.CutPrefix(data, []byte(opening)); !ok {
		return list, data, true
	}
	room := len(old.entries) + 1
	list = decodedList[T]{make([]T, 0, room), make([][]byte, 0, room)}
	for i, more := 0, true; more; data, more = bytes.CutPrefix(data, []byte(",")) {
		var size int
		if i < len(old.texts) && bytes.HasPrefix(data, old.texts[i]) {
			list.entries, size = append(list.entries, old.entries[i]), len(old.texts[i])
			i++
		} else {
			entry, in := new(T), json.NewDecoder(bytes.NewReader(data))
			if in.Decode(entry) != nil {
				return list, nil, false
			}
			list.entries, size = append(list.entries, *entry), int(in.InputOffset())
			for i < len(old.entries) && name(&old.entries[i]) <= name(entry) {
				i++
			}
		}
		list.texts, data = append(list.texts, data[:size]), data[size:]
	}
	rest, ok = bytes.CutPrefix(data, []byte("]"))
	return list, rest, ok
}
