package auth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/meter"
)

// auditRangesMax bounds the keys and ranges in a line of the audit log. Others are counted.
const auditRangesMax = 16

// auditEntry is the audit log entry of a call in progress. It is nil for the node's internal
// calls. Without an audit log, only commands have one.
type auditEntry struct {
	log  io.Writer
	call string
	// claimed is the user who tries to sign in.
	claimed string
	// changes means that the call may change something; with changesOnly, other calls
	// are logged only if they are refused.
	changes, changesOnly bool
	// fields holds extra JSON fields, each preceded by a comma. ranges holds the first
	// auditRangesMax key ranges.
	fields, ranges []byte
	rangeCount     int
}

// readingCalls are the calls that count as reads. They include lease renewals, and
// transactions unless they write.
var readingCalls = []string{
	"Txn", "Range", "Watch", "LeaseKeepAlive", "LeaseTimeToLive", "Leases", "Status", "Statuses",
	"Alarms", "ReadUsers", "Slow", "Top", "Samples", "DiskUsage", "History", "UndoPreview",
	"Events",
}

// HasAuditLog reports whether calls are logged. Then each needs its credentials, even
// if authentication is disabled.
func (k *Keeper) HasAuditLog() bool { return k.policy.AuditLog != nil }

func (k *Keeper) newAuditEntry(call string) *auditEntry {
	if k.policy.AuditLog == nil && !isCommand(call) {
		return nil
	}
	return &auditEntry{
		log: k.policy.AuditLog, call: call,
		changes: !slices.Contains(readingCalls, call), changesOnly: k.policy.AuditChanges,
	}
}

// claimedName returns the name of a caller who is not authenticated: that in the client
// certificate, and for a failed call also the user whose password was given.
func claimedName(ctx context.Context, failed bool) string {
	c := sessionOf(ctx).credentials()
	switch {
	case c.Token != "":
		return ""
	case c.User != "" && failed:
		return c.User
	}
	return c.CommonName
}

// text adds a string field to the entry.
func (a *auditEntry) text(name, value string) {
	if a != nil {
		a.fields = kvjson.AppendField(append(a.fields, ','), name, []byte(value))
	}
}

// number adds a numeric field to the entry.
func (a *auditEntry) number(name string, value int64) {
	if a != nil {
		a.fields = append(append(append(a.fields, `,"`...), name...), `":`...)
		a.fields = strconv.AppendInt(a.fields, value, 10)
	}
}

// keys adds the keys that are read, written or deleted.
func (a *auditEntry) keys(access string, keys kv.Range) {
	if a == nil {
		return
	}
	a.rangeCount++
	if a.rangeCount > auditRangesMax {
		return
	}
	if a.rangeCount > 1 {
		a.ranges = append(a.ranges, ',')
	}
	a.ranges = append(appendAccess(append(a.ranges, '{'), access, keys), '}')
}

func appendAccess(b []byte, access string, keys kv.Range) []byte {
	b = append(append(append(b, `"access":"`...), access...), `",`...)
	if keys.IsPoint() {
		return kvjson.AppendField(b, "key", keys.Start)
	}
	b = kvjson.AppendField(b, "from", keys.Start)
	if keys.End != nil {
		b = kvjson.AppendField(append(b, ','), "to", keys.End)
	}
	return b
}

// txn adds the keys of a transaction: of the branch that ran, or of both if it failed.
func (a *auditEntry) txn(t *kv.TxnRequest, succeeded, failed bool) {
	if a == nil {
		return
	}
	for _, c := range t.Compares {
		a.keys("read", c.Keys())
	}
	for _, branch := range [...]struct {
		taken bool
		ops   []kv.Op
	}{{succeeded, t.Success}, {failed, t.Failure}} {
		for i := range branch.ops {
			if branch.taken {
				a.op(&branch.ops[i])
			}
		}
	}
}

func (a *auditEntry) op(op *kv.Op) {
	switch {
	case op.Range != nil:
		a.keys("read", op.Range.Range)
	case op.Put != nil:
		a.changes = true
		a.keys("write", kv.PointRange(op.Put.Key))
	case op.Delete != nil:
		a.changes = true
		a.keys("delete", op.Delete.Range)
	case op.Txn != nil:
		a.txn(op.Txn, true, true)
	}
}

// changed adds the users and roles that a change has made, changed or deleted.
func (a *auditEntry) changed(before, after *Tables) {
	if a == nil {
		return
	}
	if before.Enabled != after.Enabled {
		a.text("authentication", map[bool]string{true: "enabled", false: "disabled"}[after.Enabled])
	}
	users := differingNames(before.Users, after.Users, userName, (*User).equal)
	roles := differingNames(before.Roles, after.Roles, roleName, (*Role).equal)
	if len(users) > 0 {
		a.text("users", strings.Join(users, ","))
	}
	if len(roles) > 0 {
		a.text("roles", strings.Join(roles, ","))
	}
	a.grants("granted", users, roles, before, after)
	a.grants("revoked", users, roles, after, before)
}

// grants adds a list of the roles of users and the permissions of roles that only with has.
func (a *auditEntry) grants(field string, users, roles []string, without, with *Tables) {
	had := map[string]bool{}
	for _, grant := range without.grants(users, roles) {
		had[grant] = true
	}
	list := slices.DeleteFunc(with.grants(users, roles), func(g string) bool { return had[g] })
	if len(list) > 0 {
		a.fields = fmt.Appendf(a.fields, `,"%s":[%s]`, field, strings.Join(list, ","))
	}
}

// grants returns a JSON object for each role of the users, and each permission of the roles.
func (t *Tables) grants(users, roles []string) (list []string) {
	for _, name := range users {
		u, _ := t.User(name)
		for _, role := range u.Roles {
			b := append(kvjson.AppendField([]byte("{"), "user", []byte(name)), ',')
			list = append(list, string(kvjson.AppendField(b, "role", []byte(role)))+"}")
		}
	}
	access := map[Access]string{Read: "read", Write: "write", ReadWrite: "readwrite"}
	for _, name := range roles {
		if i, found := t.findRole(name); found {
			for _, p := range t.Roles[i].Permissions {
				b := append(kvjson.AppendField([]byte("{"), "role", []byte(name)), ',')
				list = append(list, string(appendAccess(b, access[p.Access], p.Keys()))+"}")
			}
		}
	}
	return list
}

func isRefusal(err error) bool {
	return errors.Is(err, kv.ErrPermissionDenied) || errors.Is(err, kv.ErrUnauthenticated)
}

// writeLine writes the entry of a call that has ended, if the audit log wants it.
func (c *call) writeLine(by meter.Caller, took time.Duration, err error) {
	a := c.auditEntry
	refused := isRefusal(err)
	if a == nil || a.log == nil || a.changesOnly && !a.changes && !refused {
		return
	}
	user := cmp.Or(a.claimed, by.User, claimedName(c.ctx, err != nil))
	line := make([]byte, 0, 256+len(a.fields)+len(a.ranges))
	line = append(line, `{"time":"`...)
	line = time.Now().UTC().AppendFormat(line, "2006-01-02T15:04:05.000000Z")
	line = append(append(append(line, `","call":"`...), a.call...), '"')
	line = kvjson.AppendField(append(line, ','), "user", []byte(user))
	line = kvjson.AppendField(append(line, ','), "address", []byte(by.Address))
	if by.Tenant.Name != "" {
		line = kvjson.AppendField(append(line, ','), "tenant", []byte(by.Tenant.Name))
	}
	line = append(line, a.fields...)
	if a.rangeCount > 0 {
		line = append(append(append(line, `,"keys":[`...), a.ranges...), ']')
	}
	if more := a.rangeCount - auditRangesMax; more > 0 {
		line = strconv.AppendInt(append(line, `,"more_keys":`...), int64(more), 10)
	}
	switch {
	case err == nil:
		line = append(line, `,"result":"ok"`...)
	case refused:
		line = append(line, `,"result":"refused"`...)
	default:
		line = append(line, `,"result":"failed"`...)
	}
	if err != nil {
		line = kvjson.AppendField(append(line, ','), "error", []byte(err.Error()))
	}
	line = c.appendMeasured(line, took, err)
	_, _ = a.log.Write(escapeControls(append(line, "}\n"...))) // it counts what it drops
}

// escapeControls escapes DEL and the C1 controls in valid JSON, which allows them. The log may go
// to a terminal.
func escapeControls(line []byte) []byte {
	isControl := func(r rune) bool { return r >= 0x7f && r <= 0x9f }
	if !bytes.ContainsFunc(line, isControl) {
		return line
	}
	var escaped []byte
	for _, r := range string(line) {
		if isControl(r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	return escaped
}

func (c *call) appendMeasured(line []byte, took time.Duration, err error) []byte {
	if c.usage.Revision != 0 {
		line = strconv.AppendInt(append(line, `,"revision":`...), int64(c.usage.Revision), 10)
	}
	if c.usage.HasKeys() && err == nil {
		line = strconv.AppendInt(append(line, `,"count":`...), c.usage.Count, 10)
	}
	return strconv.AppendFloat(append(line, `,"duration_ms":`...), meter.Millis(took), 'f', -1, 64)
}
