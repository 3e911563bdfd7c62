// Package repair reads and changes the data directory of a stopped node.
//
//	Check                       verifies checksums and contents      miruvor check
//	SetAside, PutBack           move the directory away, and back    miruvor rebuild
//	Restore                     fills a new one from a backup        miruvor restore
//	ReadReport, ApplyPlan       recover a cluster from survivors     miruvor recover report, apply
//	ReadContents, Recover       make a new cluster of one node       miruvor recover
//	FindOrphans, RecoverShards  recover shards while others serve    miruvor recover --lost
//
// All of them refuse a directory that a process uses. A restore or a recovery that is killed can
// be run again; if it has changed data, the node does not start until then.
//
// Package recovery makes the plans. Most tests are in package node, because they start nodes.
package repair
