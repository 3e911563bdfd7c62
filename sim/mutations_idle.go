package sim

// idleMutations are bugs of idle shards. Seeds find them sooner with
// -set idle=60ms,rest=1s,shards=4,length=25s,crash=3s,partition=4s.
var idleMutations = []mutation{
	{
		"idle-promises-nothing", "internal/core/replica/idling.go",
		"	i.promise(now, timing.LeaseMax)\n", "",
	},
	{
		"idle-closes-too-much", "internal/core/replica/idling.go",
		"		h.Index == i.state.applied.Index && ", "		",
	},
	{
		"idle-with-locks", "internal/core/replica/txn_locks.go",
		"func (l *locks) pending() bool { return len(l.order) > 0 }",
		"func (l *locks) pending() bool { return false }",
	},
}
