package sim

// operatorMutations are deliberate bugs by which a change of the members succeeds too early.
var operatorMutations = []mutation{
	{
		"gone-with-its-copies", "internal/core/verdict/members.go",
		"slices.Contains(q.Holders, node) || ", "",
	},
	{
		"operator-ignores-open-merge", "internal/core/verdict/quorum.go",
		"	case merging:", "	case false:",
	},
	{
		"operator-promotes-on-paper", "internal/core/verdict/members.go",
		"node) && !slices.Contains(q.Sound, node)", "node) && !slices.Contains(q.Holders, node)",
	},
	{
		"operator-is-not-asked-to-promote", "internal/core/replica/members.go",
		"case rep.Learner && m.isAssigned(&rep) &&", "case rep.Learner && !m.isLeaving(&rep) &&",
	},
}
