package kv

import "time"

// Calls says how long the recent reads and writes of a node's clients have taken.
type Calls struct {
	// FastestWrite is the least latency since the node's start, 0 before the first write.
	FastestWrite time.Duration `json:"fastest_write_ns,omitempty"`
	// ShortOfCPU is true if the node's threads were hardly ever idle.
	ShortOfCPU bool         `json:"short_of_cpu,omitempty"`
	Shards     []ShardCalls `json:"shards"`
}

// ShardCalls has the successful calls whose first key is in a shard.
type ShardCalls struct {
	Shard     ShardID `json:"shard"`
	PerSecond float64 `json:"per_second"`
	// ReadBytes is the size of the answers to ranges, per second.
	ReadBytes int64 `json:"read_bytes_per_second,omitempty"`
	// Latency is the mean, without the time for locks, for rate limits, and for the distance
	// between nodes.
	Latency time.Duration `json:"latency_ns"`
	// WaitsFor is what took the most time after their admission.
	WaitsFor Resource `json:"waits_for"`
}

// Resource is something that bounds the throughput of a node.
type Resource string

// The resources.
const (
	ResourceCPU     Resource = "CPU"
	ResourceDisk    Resource = "disk"
	ResourceNetwork Resource = "network"
)
