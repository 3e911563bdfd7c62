package sim

// operatorMutations are deliberate bugs by which a change of the members succeeds too early.
var operatorMutations = []mutation{
	{
		"gone-with-its-copies", "internal/core/placement/safety.go",
		"slices.Contains(s.holders, node) || ", "",
	},
	{
		"operator-ignores-open-merge", "internal/core/placement/safety.go",
		"	case taking:", "	case false:",
	},
	{
		"operator-promotes-on-paper", "internal/core/placement/safety.go",
		"node) && !slices.Contains(s.sound, node)", "node) && !slices.Contains(s.holders, node)",
	},
	{
		"operator-is-not-asked-to-promote", "internal/core/replica/members.go",
		"case rep.Learner && m.isAssigned(&rep) &&", "case rep.Learner && !m.isLeaving(&rep) &&",
	},
}
