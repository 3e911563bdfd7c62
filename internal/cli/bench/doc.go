// Package bench is the workload of `miruvor bench`: gets and puts over the HTTP API, on keys that
// belong to one run. Package loadgen decides when calls start.
//
//	Config ── Validate ──> Run ──┬─ fill: put every key once, unless only puts follow
//	                             └─ measure ──> Report
package bench
