// Package load has the workloads of the benchmarks, and sends them over etcd's gRPC API or over
// HTTP. It does not know which system answers. Package loadgen decides when calls start.
//
// A Client uses etcd's own library. A Flood writes HTTP/2 itself, because that library needs too
// much CPU to offer ten times what the servers can do.
//
// Answers are checked: a missing revision, a wrong key, a short range, a failed compare or a
// missed event is an error.
package load
