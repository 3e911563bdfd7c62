package auth

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The record is Tables in JSON, followed by the amendments since it was last written whole.
const (
	// amendmentMark begins an amendment. JSON never has this byte.
	amendmentMark = "\x1e"
	// amendedBytesMin is the size from which on a record is amended. A shorter one costs little to
	// replace, and lets the cluster go back to the previous release.
	amendedBytesMin = 64 << 10
)

// amendment is one change of the record. Users and Roles have only those that are new or changed.
// The other fields of Tables are complete.
type amendment struct {
	Tables
	DeletedUsers []string `json:"deleted_users,omitempty"`
	DeletedRoles []string `json:"deleted_roles,omitempty"`
}

// ParseTables returns the tables of a whole record, which may not exist.
func ParseTables(r kv.Record) (Tables, error) {
	if r.Version == 0 {
		return Tables{Revision: 1}, nil
	}
	var t Tables
	n := wholeBytes(r.Data)
	if err := json.Unmarshal(r.Data[:n], &t); err != nil {
		return t, fmt.Errorf("%w: users and roles: %w", kv.ErrCorrupt, err)
	}
	return t.amended(r.Data[n:])
}

// wholeBytes returns the length of a record without its amendments.
func wholeBytes(data []byte) int {
	whole, _, _ := bytes.Cut(data, []byte(amendmentMark))
	return len(whole)
}

// amended returns the tables after any number of amendments.
func (t Tables) amended(tail []byte) (Tables, error) {
	if len(tail) == 0 {
		return t, nil
	}
	var a amendment
	users, roles := edits[User]{}, edits[Role]{}
	for text := range bytes.SplitSeq(tail[len(amendmentMark):], []byte(amendmentMark)) {
		a = amendment{}
		if err := json.Unmarshal(text, &a); err != nil {
			return t, fmt.Errorf("%w: a change of users and roles: %w", kv.ErrCorrupt, err)
		}
		users.add(a.Users, a.DeletedUsers, userName)
		roles.add(a.Roles, a.DeletedRoles, roleName)
	}
	a.Users, a.Roles = users.applied(t.Users, userName), roles.applied(t.Roles, roleName)
	return a.Tables, nil
}

// edits has entries of a list by their names, and nil for those that are deleted.
type edits[T any] map[string]*T

func (e edits[T]) add(changed []T, deleted []string, name func(*T) string) {
	for _, gone := range deleted {
		e[gone] = nil
	}
	for i := range changed {
		e[name(&changed[i])] = &changed[i]
	}
}

// applied returns a list that is in the order of its names, with the edits.
func (e edits[T]) applied(list []T, name func(*T) string) []T {
	if len(e) == 0 {
		return list
	}
	next := make([]T, 0, len(list)+len(e))
	for _, edited := range slices.Sorted(maps.Keys(e)) {
		i, found := slices.BinarySearchFunc(list, edited, func(entry T, edited string) int {
			return strings.Compare(name(&entry), edited)
		})
		if next, list = append(next, list[:i]...), list[i:]; found {
			list = list[1:]
		}
		if entry := e[edited]; entry != nil {
			next = append(next, *entry)
		}
	}
	return slices.Clip(append(next, list...))
}

// isOrdered reports whether the names ascend. Releases before 0.5.0 could store one twice.
func isOrdered[T any](list []T, name func(*T) string) bool {
	for i := 1; i < len(list); i++ {
		if name(&list[i-1]) >= name(&list[i]) {
			return false
		}
	}
	return true
}

// amendmentTo returns the text that makes next of t.
func (t *Tables) amendmentTo(next *Tables) []byte {
	a := amendment{Tables: *next}
	a.Users, a.DeletedUsers = changesTo(next.Users, t.Users, userName, (*User).equal)
	a.Roles, a.DeletedRoles = changesTo(next.Roles, t.Roles, roleName, (*Role).equal)
	text, _ := json.Marshal(&a) // it has no type that can fail
	return append([]byte(amendmentMark), text...)
}

// changesTo returns the entries of list that are not so in old, and the names that only old has.
func changesTo[T any](
	list, old []T, name func(*T) string, equal func(a, b *T) bool,
) (changed []T, deleted []string) {
	at, lacks := unlike(list, old, name, equal)
	for _, i := range at {
		changed = append(changed, list[i])
	}
	for _, i := range lacks {
		deleted = append(deleted, name(&old[i]))
	}
	return changed, deleted
}

// store writes the tables after those of a view, and returns their version. It appends the change,
// until the amendments are as long as the rest. So a change writes, on average, a few times its own
// size.
func (k *Keeper) store(ctx context.Context, before *view, after *Tables) (uint64, error) {
	record := after.record(before)
	if before.wholeBytes >= amendedBytesMin && k.mayAppend(ctx) {
		tail, tenants := before.record.amendmentTo(&record), Tables{Tenants: after.Tenants}
		room := min(2*before.wholeBytes, kv.RecordBytesMax-tenants.size())
		if len(before.data)+len(tail) <= room {
			version, err := k.records.AppendRecord(ctx, kv.RecordAuth, before.version, tail)
			if !errors.Is(err, errors.ErrUnsupported) {
				return version, err
			}
		}
	}
	data, err := json.Marshal(record)
	if err != nil {
		return 0, fmt.Errorf("users and roles: %w", err)
	}
	limit := kv.RecordBytesMax
	if k.host != nil && feature.LongRecords.Check(k.host.Level()) != nil {
		limit = feature.PreviousRecordBytesMax
	}
	if len(data) > kv.RecordBytesMax ||
		len(after.Tenants) > 0 && after.size() > limit && after.size() > before.tables.size() {
		return 0, kv.Because(kv.ErrTooLarge, "users, roles and tenants may take %d MiB together; "+
			"delete some of them", limit>>20)
	}
	return k.records.ReplaceRecord(ctx, kv.RecordAuth, before.version, data)
}

// mayAppend reports whether the cluster's format allows amendments. It raises the format once all
// nodes know them.
func (k *Keeper) mayAppend(ctx context.Context) bool {
	if k.host == nil || k.shardMap().System.Format >= feature.FormatAppends {
		return true
	}
	if mode, _ := k.host.Mode(); mode != wire.ModePrimary ||
		feature.LongRecords.Check(k.host.Level()) != nil {
		return false
	}
	return k.host.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		next := *m
		if next.System.Format < feature.FormatAppends {
			next.System.Epoch, next.System.Format = m.Version()+1, feature.FormatAppends
		}
		return next, nil
	}) == nil
}
