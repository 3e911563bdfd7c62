// Package etcdtest compares Miruvor's etcd API with etcd 3.7.3: it sends recorded
// requests to a gRPC connection and compares each response, field by field, with
// etcd's.
//
// It owns the scripts, the runner, the generator of random sequences and the table of
// intended differences. It knows no server: a test passes it a connection. bench/record
// records the scripts, with an etcd.
//
//	testdata/edges ──┐                     ┌── connection to etcd: Record
//	                 ├─ Script ── runner ──┤
//	testdata/walks ──┘    ↑                └── connection to Miruvor: Replay
//	      Walk(seed) ─────┘
//
// A script is text. Each step is a request, four dashes, and the response:
//
//	Put key:"a" value:"1" prev_kv:true
//	----
//	rev=2
//
//	watch s
//	create key:"a" start_revision:2
//	----
//	0 created rev=2
//	0 PUT "a"="1" create=2 mod=2 version=1
//
// A request is the name of a method of one of etcd's services and its message in
// protobuf's text form, or a command of the runner:
//
//	begin            empties the store; the current revision is then 1 (see begin)
//	fresh            needs an unused server, and compacts nothing
//	fresh A FILE     and it signs JSON Web Tokens by the algorithm A, with a key of
//	                 testdata/keys, or only verifies them if that is a public one
//	watch S          sends the lines below on the stream of watches S
//	recv S [N]       prints the responses on S; while recording, awaits N lines
//	close S          cancels all watches of S and closes it
//	times N          sends the request below N times, # counting from 0
//
// A line "with key=value" before a request adds metadata. $12<text #> is the text
// twelve times, # counting from 0; $lease is the ID of a lease that the server chose,
// and $member the server's own ID.
//
// Invariants:
//
//  1. All fields are compared except those that differ between any two servers
//     (normal.go has the table): IDs of the cluster and its members, terms, sizes,
//     hashes, IDs of leases that the server chose, seconds of a TTL.
//  2. Revisions are exact. They count from the script's begin, where the revision is 1
//     and compacted, so that a server needs no restart.
//  3. The batches of events are not compared, since they are random; their promises
//     are checked: no revision is split, and no event comes before the created response
//     or at or below a revision whose progress was sent.
package etcdtest
