package sim

// recoverMutations are deliberate bugs of recoveries. Only seeds with Config.Recover find them.
var recoverMutations = []mutation{
	{
		"recover-by-applied-mark", "internal/replica/alone.go",
		"		last = max(last, mark)\n", "		last = max(last, min(mark, 0))\n",
	},
	{
		"recover-leaves-shards-open", "internal/node/recover.go",
		"r.Missing != nil && !gives {", "r.Missing != nil && gives {",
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
		"recover-keeps-old-logs", "internal/node/recover.go",
		"		if r.described[shard] != nil ||", "		if r.described != nil ||",
	},
}
