package sim

// tenantMutations are bugs of tenants. Seeds find them sooner with -set tenants=2,remap=0s.
var tenantMutations = []mutation{
	{
		"tenant-born-in-any-directory", "internal/core/worker/tenants.go",
		" && rep.Incarnation == ts.cfg.Incarnation", "",
	},
	{
		"tenant-born-despite-tombstone", "internal/core/replica/tenant.go",
		"had, err := hasHad(e, desc.Shard);", "_, had, err := Keys(e, desc.Shard);",
	},
	{
		"tenant-closes-bundles-revision", "internal/core/replica/idling.go",
		"i.closed.advance(i.revisions.source.closable(rev))", "i.closed.advance(rev)",
	},
	{
		"tenant-plane-not-woken", "internal/core/worker/tenants.go",
		"		rs.wake(r)\n", "",
	},
	{
		"tenant-keys-unmarked", "internal/core/replica/ready.go",
		"mvcc.BatchOf(r.cfg.Shard, out.Batch)", "mvcc.BatchOf(kv.DefaultTenant, out.Batch)",
	},
	{
		"tenant-asks-default-oracle", "internal/core/worker/coordinator.go",
		"!t.try.Writes() && t.calls.tenant.IsTenant():", "!t.try.Writes() && t.tries < 0:",
	},
	{
		"tenant-size-never-shrinks", "internal/core/replica/sweep.go",
		"		c.invalidateSize()\n", "",
	},
	{
		"tenant-alarm-unconfirmed", "internal/core/replica/tenant.go",
		"a.reads.confirm(now, from, refusal, out)", "a.answer(from, refusal, out)",
	},
}
