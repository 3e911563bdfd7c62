package auth

import (
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/kv"
)

// auditRangesMax bounds the keys and ranges in a line of the audit log. Others are counted.
const auditRangesMax = 16

// auditEntry is the audit log entry of a call in progress. It is nil if there is no audit
// log, or for the node's internal calls.
type auditEntry struct {
	log  io.Writer
	call string
	// caller is the context with the credentials, user the name that the guard has
	// found for them.
	caller context.Context
	user   atomic.Pointer[string]
	// changes means that the call may change something; with changesOnly, other calls
	// are logged only if they are refused.
	changes, changesOnly bool
	// fields holds extra JSON fields, each preceded by a comma. ranges holds the first
	// auditRangesMax key ranges.
	fields, ranges []byte
	rangeCount     int
}

type (
	auditKey   struct{}
	addressKey struct{}
)

// WithAddress returns a context for the calls of a client's connection.
func WithAddress(ctx context.Context, address string) context.Context {
	return context.WithValue(ctx, addressKey{}, address)
}

// Address returns what WithAddress was given, or "".
func Address(ctx context.Context) string {
	address, _ := ctx.Value(addressKey{}).(string)
	return address
}

// readingCalls are the calls that count as reads. They include lease renewals, and
// transactions unless they write.
var readingCalls = []string{
	"Txn", "Range", "Watch", "LeaseKeepAlive", "LeaseTimeToLive", "Leases", "Status", "Statuses",
	"Alarms", "ReadUsers",
}

// HasAuditLog reports whether calls are logged. Then each needs its credentials, even
// if authentication is disabled.
func (k *Keeper) HasAuditLog() bool { return k.policy.AuditLog != nil }

// audit starts a call's entry and stores it in the context for the guard. The caller must
// call end.
func (k *Keeper) audit(ctx context.Context, call string) (context.Context, *auditEntry) {
	if k.policy.AuditLog == nil || ctx.Value(nodeKey{}) != nil {
		return ctx, nil
	}
	a := &auditEntry{
		log: k.policy.AuditLog, call: call, caller: ctx,
		changes: !slices.Contains(readingCalls, call), changesOnly: k.policy.AuditChanges,
	}
	return context.WithValue(ctx, auditKey{}, a), a
}

// identified records the user of a call.
func (k *Keeper) identified(ctx context.Context, user string) {
	if k.policy.AuditLog == nil {
		return
	}
	if a, ok := ctx.Value(auditKey{}).(*auditEntry); ok {
		a.user.Store(&user)
	}
}

// name returns the caller's name. Without a user it is the name in the client
// certificate, and for a failed call also the user whose password was given.
func (a *auditEntry) name(failed bool) string {
	if user := a.user.Load(); user != nil {
		return *user
	}
	c, ok := a.caller.Value(credentialsKey{}).(*Credentials)
	switch {
	case !ok || c.Token != "":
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
	a.ranges = append(append(append(a.ranges, `{"access":"`...), access...), `",`...)
	if keys.IsPoint() {
		a.ranges = kvjson.AppendField(a.ranges, "key", keys.Start)
	} else {
		a.ranges = kvjson.AppendField(a.ranges, "from", keys.Start)
		if keys.End != nil {
			a.ranges = kvjson.AppendField(append(a.ranges, ','), "to", keys.End)
		}
	}
	a.ranges = append(a.ranges, '}')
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
	var users, roles []string
	for _, list := range [...][]User{before.Users, after.Users} {
		for _, u := range list {
			old, _ := before.User(u.Name)
			now, _ := after.User(u.Name)
			if !reflect.DeepEqual(old, now) && !slices.Contains(users, u.Name) {
				users = append(users, u.Name)
			}
		}
	}
	for _, list := range [...][]Role{before.Roles, after.Roles} {
		for _, r := range list {
			old, _ := before.findRole(r.Name)
			now, _ := after.findRole(r.Name)
			if (old >= len(before.Roles) || now >= len(after.Roles) ||
				!reflect.DeepEqual(before.Roles[old], after.Roles[now])) &&
				!slices.Contains(roles, r.Name) {
				roles = append(roles, r.Name)
			}
		}
	}
	if len(users) > 0 {
		a.text("users", strings.Join(users, ","))
	}
	if len(roles) > 0 {
		a.text("roles", strings.Join(roles, ","))
	}
}

// end writes the entry with the call's error, and returns that error.
func (a *auditEntry) end(err error) error {
	refused := errors.Is(err, kv.ErrPermissionDenied) || errors.Is(err, kv.ErrUnauthenticated)
	if a == nil || a.changesOnly && !a.changes && !refused {
		return err
	}
	line := make([]byte, 0, 256+len(a.fields)+len(a.ranges))
	line = append(line, `{"time":"`...)
	line = time.Now().UTC().AppendFormat(line, "2006-01-02T15:04:05.000000Z")
	line = append(append(append(line, `","call":"`...), a.call...), '"')
	line = kvjson.AppendField(append(line, ','), "user", []byte(a.name(err != nil)))
	line = kvjson.AppendField(append(line, ','), "address", []byte(Address(a.caller)))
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
	_, _ = a.log.Write(append(line, "}\n"...)) // it counts what it drops
	return err
}
