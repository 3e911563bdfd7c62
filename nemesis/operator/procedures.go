package main

// procedure is what a guide tells an operator to do.
type procedure struct {
	name string
	// A set-up must have one of needs, if there are any, and none of excludes.
	needs, excludes setup
	// follow carries it out. mistakes, unless nil, tries it with wrong files and flags. Both begin
	// after a check, leave all nodes running, and leave in the ledgers what the next check expects.
	follow, mistakes func(*cluster)
}

// procedures are all that plans draw from.
var procedures = []procedure{
	{"backup", 0, 0, (*cluster).backUp, (*cluster).backUpCarelessly},
	{"restore", 0, 0, (*cluster).restore, (*cluster).restoreCarelessly},
	{"restore-at", 0, 0, (*cluster).restoreAt, (*cluster).restoreAtCarelessly},
	{"restore-tenant", anyTenants, 0, (*cluster).restoreTenant, (*cluster).restoreTenantCarelessly},
	{"rewind", anyTenants, 0, (*cluster).rewind, (*cluster).rewindCarelessly},
	{"claim", users, 0, (*cluster).claim, (*cluster).claimCarelessly},
	{"import", 0, 0, (*cluster).importKeys, (*cluster).importCarelessly},
	{"recover-plan", 0, 0, (*cluster).recoverByPlan, (*cluster).planCarelessly},
	// This one is for a node that has all shards.
	{"recover-alone", 0, fiveNodes, (*cluster).recoverAlone, (*cluster).recoverCarelessly},
	{"recover-shards", 0, 0, (*cluster).recoverShards, (*cluster).recoverCarelessly},
	{"rebuild", 0, 0, (*cluster).rebuild, (*cluster).rebuildCarelessly},
	{"replace", 0, 0, (*cluster).replace, (*cluster).replaceCarelessly},
	{"upgrade", 0, 0, (*cluster).upgrade, nil},
	{"switch", 0, 0, (*cluster).switchOver, (*cluster).switchCarelessly},
	{"fail-over", 0, 0, (*cluster).failOver, (*cluster).startStray},
	{"start-over", 0, 0, (*cluster).startOver, nil},
	{"abandon", 0, 0, (*cluster).abandonPromotion, nil},
	{"take-over", 0, 0, (*cluster).takeOver, (*cluster).takeOverCarelessly},
}

// slowProcedures wait for timeouts of the program, so a sample leaves them out.
var slowProcedures = []string{"abandon", "take-over"}
