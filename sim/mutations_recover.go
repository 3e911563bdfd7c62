package sim

// recoverMutations are deliberate bugs of recoveries. Only seeds with Config.Recover find them.
var recoverMutations = []mutation{
	{
		"recover-by-applied-revisions", "internal/replica/alone_merge.go",
		"len(data) > 0 && data[0] == kind {",
		"len(data) > 0 && data[0] == kind && (kind == kindPrepare || kind > kindResolve) {",
	},
	{
		"recover-without-jump", "internal/node/revive.go",
		"last+revisionsUnseen), log.Sync(),", "min(last, 1)), log.Sync(),",
	},
	{
		"recover-without-flush", "internal/node/revive.go",
		"return inOrder(b.Commit, e.Flush)", "return b.Commit()",
	},
	{
		"recover-leaves-leases", "internal/control/leases.go",
		"e.req.GrantID != 0 && l.ending[id] == nil {", "e.req.GrantID != 0 && l.ending == nil {",
	},
	{
		"recover-ends-live-leases", "internal/lease/lessor.go",
		"if grantID > h.grantID {", "if h.deadline = now; grantID > h.grantID {",
	},
	{
		"recover-keeps-old-logs", "internal/node/recover.go",
		"		if r.described[shard] != nil ||", "		if r.described != nil ||",
	},
}
