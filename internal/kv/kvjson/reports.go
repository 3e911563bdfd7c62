package kvjson

import (
	"bytes"
	"time"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
)

// Text is the first of the two members for bytes. The second, with _base64 in its name, is set
// instead if they are not valid UTF-8.
type Text = *string

// Split returns the two members for b.
func Split(b []byte) (text Text, binary []byte) {
	if utf8.Valid(b) {
		return new(string(b)), nil
	}
	return nil, bytes.Clone(b)
}

// Join is the inverse of Split.
func Join(text Text, binary []byte) []byte {
	if text == nil {
		return binary
	}
	return []byte(*text)
}

// JobLine is a line in the NDJSON answer to a long request. The last has Result or Error.
type JobLine struct {
	Progress *JobProgress `json:"progress,omitempty"`
	Result   any          `json:"result,omitempty"`
	Error    *Problem     `json:"error,omitempty"`
}

// JobProgress counts keys or versions. Total is 0 if it is unknown.
type JobProgress struct {
	Done  int64 `json:"done"`
	Total int64 `json:"total,omitempty"`
}

// Scope tells what a report covers.
type Scope struct {
	// Revision is the cluster's at the start, or that of an undo's last write.
	Revision kv.Revision `json:"revision"`
	// Restricted means that the caller may read only some of the keys, and the rest is left out.
	Restricted bool `json:"restricted,omitempty"`
	// Tenant has the keys, unless that is the default one.
	Tenant string `json:"tenant,omitempty"`
	// OmittedTenants counts the tenants beside the default one, for root if it has named none.
	OmittedTenants int `json:"omitted_tenants,omitempty"`
}

// CurrentRevision returns Revision.
func (s *Scope) CurrentRevision() kv.Revision { return s.Revision }

// DiskUsage answers GET /v1/du.
type DiskUsage struct {
	Scope
	Total Usage `json:"total"`
	// Folders are the largest folders and keys of all levels, in descending order. Omitted counts
	// the others.
	Folders []Usage `json:"folders"`
	Omitted int64   `json:"omitted"`
	// Tenants are the largest of Scope.OmittedTenants, in descending order.
	Tenants []TenantUsage `json:"tenants,omitempty"`
}

// TenantUsage is the size of a whole tenant, with its history.
type TenantUsage struct {
	Name  string `json:"name"`
	Keys  int64  `json:"keys"`
	Bytes int64  `json:"bytes"`
}

// Usage is the uncompressed size of the keys and values under a prefix, or of one key.
type Usage struct {
	Prefix       Text   `json:"prefix,omitempty"`
	PrefixBase64 []byte `json:"prefix_base64,omitempty"`
	IsKey        bool   `json:"is_key,omitempty"`
	Keys         int64  `json:"keys"`
	Bytes        int64  `json:"bytes"`
	// The history is what a compaction would delete: earlier versions and tombstones.
	HistoryVersions int64 `json:"history_versions"`
	HistoryBytes    int64 `json:"history_bytes"`
}

// Name returns the prefix or the key.
func (u *Usage) Name() []byte { return Join(u.Prefix, u.PrefixBase64) }

// History answers GET /v1/history.
type History struct {
	Scope
	// Compacted is the compaction floor, 0 for none.
	Compacted kv.Revision `json:"compacted"`
	// Changes has the newest first. Next is the newest revision of the next page, 0 for none.
	Changes []Change    `json:"changes"`
	Next    kv.Revision `json:"next,omitempty"`
}

// Change is what one revision did to the requested keys.
type Change struct {
	Revision kv.Revision `json:"revision"`
	// It was written from Earliest to Time.
	Time     time.Time `json:"time,omitzero"`
	Earliest time.Time `json:"earliest,omitzero"`
	Puts     int64     `json:"puts"`
	Deletes  int64     `json:"deletes"`
	// Key is the lowest of the keys, and LastKey the highest if there are several.
	Key           Text   `json:"key,omitempty"`
	KeyBase64     []byte `json:"key_base64,omitempty"`
	LastKey       Text   `json:"last_key,omitempty"`
	LastKeyBase64 []byte `json:"last_key_base64,omitempty"`
	// The rest is set for a put in the history of one key.
	Value       Text       `json:"value,omitempty"`
	ValueBase64 []byte     `json:"value_base64,omitempty"`
	Version     int64      `json:"version,omitempty"`
	Lease       kv.LeaseID `json:"lease,omitempty,string"`
}

// UndoAction is what an undo does with a key, or why it does nothing.
type UndoAction string

// The actions.
const (
	UndoCreate       UndoAction = "create"
	UndoReplace      UndoAction = "replace"
	UndoDelete       UndoAction = "delete"
	UndoAlready      UndoAction = "already_undone"
	UndoWrittenLater UndoAction = "written_later"
	UndoLeaseEnded   UndoAction = "lease_ended"
	UndoTooLarge     UndoAction = "too_large"
)

// UndoActions lists all actions, in the order of a report.
var UndoActions = []UndoAction{
	UndoCreate, UndoReplace, UndoDelete, UndoAlready, UndoWrittenLater, UndoLeaseEnded,
	UndoTooLarge,
}

// Writes reports whether the action changes its key.
func (a UndoAction) Writes() bool { return a == UndoCreate || a == UndoReplace || a == UndoDelete }

// Undo answers GET and POST /v1/undo.
type Undo struct {
	Scope
	// Undoes is the first revision of the span, and Last the last one unless it is the same.
	Undoes kv.Revision `json:"undoes"`
	Last   kv.Revision `json:"last,omitempty"`
	// Reverts is set if the span has writes of an undo that began before it: to that one's Undoes.
	Reverts kv.Revision          `json:"reverts_undo_of,omitempty"`
	DryRun  bool                 `json:"dry_run"`
	Counts  map[UndoAction]int64 `json:"counts"`
	// Keys has the lowest keys of each action.
	Keys []UndoKey `json:"keys"`
}

// UndoKey is a key that the undone span changed.
type UndoKey struct {
	Key       Text       `json:"key,omitempty"`
	KeyBase64 []byte     `json:"key_base64,omitempty"`
	Action    UndoAction `json:"action"`
	// WrittenAt is the revision of a later write, 0 if none is known.
	WrittenAt kv.Revision `json:"written_at,omitempty"`
}

// UndoWrites lists the revisions that undos have written lately.
type UndoWrites struct {
	Writes []UndoWrite `json:"writes"`
}

// UndoWrite is a revision that an undo has written. Undoes is the first one of its span.
type UndoWrite struct {
	Revision kv.Revision `json:"revision"`
	Undoes   kv.Revision `json:"undoes"`
}
