package sim

// parts are the parts of a run that act on the cluster, or check it.
type parts struct {
	faults      *faults
	splitFaults *splitFaults
	mapChanges  *mapChanges
	observer    *observer
	finalChecks *finalChecks
}

func newParts(c *cluster) parts {
	f := &faults{cluster: c}
	return parts{
		faults: f, splitFaults: &splitFaults{f}, mapChanges: &mapChanges{c},
		observer: &observer{c}, finalChecks: &finalChecks{c},
	}
}

// faults crashes, pauses and isolates nodes, at random moments or at chosen ones.
type faults struct {
	*cluster
	// forgottenPromise and stepFault are armed faults that wait for their moment.
	forgottenPromise *forgottenPromise
	stepFault        *armedStepFault
	// absent tells that an absence is under way.
	absent bool
	// instances counts the faults of each kind.
	instances []int
}

// splitFaults disturbs a shard that is being split.
type splitFaults struct{ *faults }

// mapChanges changes the shard map as an administrator would: it adds and removes nodes,
// and moves, splits and merges shards.
type mapChanges struct{ *cluster }

// observer checks the replicas after each pass of a worker.
type observer struct{ *cluster }

// finalChecks compares the nodes and the history at the end of a run.
type finalChecks struct{ *cluster }
