package sim

// recoverMutations are deliberate bugs of recoveries. Only seeds with Config.Recover find them.
var recoverMutations = []mutation{
	{
		"recover-from-oldest", "internal/core/recovery/rank.go",
		"cmp.Compare(b.Last.Index, a.Last.Index)", "cmp.Compare(a.Last.Index, b.Last.Index)",
	},
	{
		"recover-keeps-unequal", "internal/core/recovery/rank.go",
		"h.Written == o.Written && ", "",
	},
	{
		"recover-without-jump", "internal/core/recovery/plan.go",
		"Skip(r.Revision, floor)", "r.Revision",
	},
	{
		"recover-without-flush", "internal/core/recovery/apply.go",
		"return e.Flush()", "return nil",
	},
	{
		"recover-leaves-leases", "internal/core/control/leases.go",
		"e.req.GrantID != 0 && l.ending[id] == nil {", "e.req.GrantID != 0 && l.ending == nil {",
	},
	{
		"recover-ends-live-leases", "internal/core/lease/lessor.go",
		"if grantID > h.grantID {", "if h.deadline = now; grantID > h.grantID {",
	},
}
