package auth

import (
	"cmp"
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// call is a client's call in progress. It is the one point at which calls are measured, for the
// meter and the audit log alike. The node's own calls have the zero value.
type call struct {
	// auditEntry may be nil.
	*auditEntry
	keeper   *Keeper
	ctx      context.Context
	from     *kv.Origin
	measured meter.Call
	usage    meter.Usage
}

// audit begins a call, and returns the context for the guard. The caller must call end.
func (k *Keeper) audit(ctx context.Context, name string) (context.Context, call) {
	from := originOf(ctx)
	if from.IsNode {
		return ctx, call{}
	}
	c := call{auditEntry: k.newAuditEntry(name), keeper: k, ctx: ctx, from: from}
	c.usage.Operation = name
	ctx, c.measured = k.policy.Meter.BeginCall(ctx, name)
	return ctx, c
}

// caller returns who has called. Without authentication the user is the name in the client
// certificate.
func (c *call) caller() meter.Caller {
	by := meter.Caller{Address: c.from.Address}
	by.User, by.Tenant = c.measured.User()
	if by.User == "" && c.keeper.Open() {
		by.User = c.from.CommonName
	}
	return by
}

// end records the call with its error, and returns that error.
func (c *call) end(err error) error {
	if c.keeper != nil {
		by := c.caller()
		c.writeLine(by, c.measured.End(by, &c.usage, err), err)
		if c.auditEntry != nil && isCommand(c.call) {
			c.recordCommand(by, err)
		}
	}
	return err
}

// endControl is end for a lease or a compaction.
func (c *call) endControl(err error) error {
	c.usage.Kind = meter.KindControl
	return c.end(err)
}

// Self returns the caller, and the tables that have it. It needs no quorum. Both are nil while
// authentication is disabled.
func (k *Keeper) Self(ctx context.Context) (self *User, t *Tables, err error) {
	ctx, a := k.audit(ctx, "ReadUsers")
	err = k.check(ctx, true, func(u *User, r *rights) error {
		self, t = u, &r.view.tables
		return nil
	})
	return self, t, a.end(err)
}

// Viewer returns what the caller may see of a report of the meter: with the role root all
// requests, else their own. It needs a user, but no quorum. report is the call's name.
func (k *Keeper) Viewer(ctx context.Context, report string) (v meter.Viewer, err error) {
	ctx, a := k.audit(ctx, report)
	err = k.check(ctx, true, func(u *User, r *rights) error {
		if !r.root {
			v = meter.Viewer{User: u.Name, Keys: kv.JoinRanges(slices.Concat(r.read, r.write))}
			v.Tenant = r.home.Shard
			v.Holder, _ = r.view.tables.shareOf(u)
		}
		return nil
	})
	if err == nil && sessionOf(ctx).credentials().Tenant != "" {
		_, err = k.admit(ctx, target{stale: true}, anyUser)
		v.Tenant, v.Chosen = BoundShard(ctx), true
		v.Holder = cmp.Or(v.Holder, admission.TenantName(sessionOf(ctx).credentials().Tenant))
	}
	return v, a.end(err)
}
