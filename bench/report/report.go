// Package report holds what a comparison measured, and writes it: a table for people, JSON for
// programs, a plot (SVG) for pages. It measures nothing.
package report

import (
	"encoding/json"
	"io"
	"slices"
	"time"
)

// Report is a whole comparison.
type Report struct {
	Time    time.Time `json:"time"`
	Host    Host      `json:"host"`
	Options Options   `json:"options"`
	Systems []string  `json:"systems"` // in the order of columns
	Rows    []Row     `json:"rows"`
	// Sizes are in the order of Systems, after all rounds.
	Sizes []Size `json:"sizes,omitempty"`
}

// Size is what the nodes of a system take together.
type Size struct {
	DiskBytes int64 `json:"disk_bytes"` // without the logs of the last writes
}

// Host is what it ran on.
type Host struct {
	Processor  string  `json:"processor"`
	CPUs       int     `json:"cpus"`
	System     string  `json:"system"`
	Go         string  `json:"go"`
	FsyncP50us float64 `json:"fsync_p50_us"` // of the data directory, a page each
}

// Options are how it ran.
type Options struct {
	Rounds       int     `json:"rounds"`
	SliceSeconds float64 `json:"slice_seconds"`
	Nodes        int     `json:"nodes"`
	Shards       int     `json:"miruvor_shards"`
	Tenants      bool    `json:"tenants,omitempty"` // each shard is one
	IdleShards   int     `json:"idle_shards,omitempty"`
	RoundTripMs  int     `json:"round_trip_ms,omitempty"`
	LinkMbit     int     `json:"link_mbit,omitempty"`
	Clients      int     `json:"clients"`
	Connections  int     `json:"connections"`
	Keys         int     `json:"keys"`
	KeyBytes     int     `json:"key_bytes"`
	ValueBytes   int     `json:"value_bytes"`
	PodValues    bool    `json:"pod_values,omitempty"`
	// Programs are others' that made the load. Their slices have a count, and not SliceSeconds.
	Programs []string `json:"programs,omitempty"`
	// OverHTTP means that rows went through an API other than gRPC.
	OverHTTP bool `json:"over_http,omitempty"`
	// BySize means that the systems' names have their nodes and shards. Clients and Connections
	// are then those of each node.
	BySize bool `json:"by_size,omitempty"`
	// KillsLeader means that each round kills the leader, and that samples have only pauses.
	KillsLeader bool `json:"kills_leader,omitempty"`
}

// Command is the Unit of a row that times a command line. A report has only such rows, or none.
const Command = "command"

// Row is a workload.
type Row struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	Unit  string `json:"unit"` // what is counted
	// Results are in the order of Report.Systems.
	Results []Result `json:"results"`
}

// Result is what one system did on a workload.
type Result struct {
	Median Sample   `json:"median"` // of each figure by itself
	Rounds []Sample `json:"rounds"`
}

// Sample is one slice, or medians of several. CPU is user and system time.
type Sample struct {
	PerSecond   float64 `json:"per_second"`
	P50us       float64 `json:"p50_us"`
	P99us       float64 `json:"p99_us"`
	ServerCPUus float64 `json:"server_cpu_us"` // of all nodes, per operation
	ClientCPUus float64 `json:"client_cpu_us"` // of the load, per operation
	// ResidentBytes is the most that one node had during the load, and OwnBytes the same without
	// mapped files.
	ResidentBytes float64 `json:"resident_bytes"`
	OwnBytes      float64 `json:"own_bytes"`
	// ClientBytes is the most resident memory that a command had.
	ClientBytes float64 `json:"client_bytes,omitempty"`
	// ReadBytes is what all nodes read from files and sockets, per operation.
	ReadBytes float64 `json:"read_bytes,omitempty"`
	// RelativeCPU is ServerCPUus divided by ClientCPUus, which cancels the drift of a machine's
	// speed. Result.Add sets it.
	RelativeCPU float64 `json:"relative_cpu"`
	// OtherCPUs is how many processors neither the loaded system nor the load kept busy.
	OtherCPUs float64 `json:"other_cpus"`
	// BusiestCPUus is the largest share that one node has of ServerCPUus.
	BusiestCPUus float64 `json:"busiest_cpu_us,omitempty"`
	// Timeouts and other Failures count calls of a slice. They have no median.
	Timeouts int `json:"timeouts,omitempty"`
	Failures int `json:"failures,omitempty"`
	// PauseUs is the longest time without an acknowledged put, in a slice that kills the leader.
	// Only a median has PauseMinUs and PauseMaxUs, the extremes of its slices.
	PauseUs    float64 `json:"pause_us,omitempty"`
	PauseMinUs float64 `json:"pause_min_us,omitempty"`
	PauseMaxUs float64 `json:"pause_max_us,omitempty"`
	LinkSample
}

// LinkSample has the figures of a slice in which each node has a limited link.
type LinkSample struct {
	// PeerBytes are those of the packets between nodes, per operation.
	PeerBytes float64 `json:"peer_bytes,omitempty"`
	// BusiestLink is the part of its rate that the busiest direction of a link has carried.
	BusiestLink float64 `json:"busiest_link,omitempty"`
	// IdleCPUs is how many processors had nothing to do.
	IdleCPUs float64 `json:"idle_cpus,omitempty"`
}

// Add puts a slice in a row's result.
func (r *Result) Add(s Sample) {
	if s.ClientCPUus > 0 {
		s.RelativeCPU = s.ServerCPUus / s.ClientCPUus
	}
	r.Rounds = append(r.Rounds, s)
	r.Median = Sample{
		PerSecond:     r.median(func(s Sample) float64 { return s.PerSecond }),
		P50us:         r.median(func(s Sample) float64 { return s.P50us }),
		P99us:         r.median(func(s Sample) float64 { return s.P99us }),
		ServerCPUus:   r.median(func(s Sample) float64 { return s.ServerCPUus }),
		ClientCPUus:   r.median(func(s Sample) float64 { return s.ClientCPUus }),
		RelativeCPU:   r.median(relativeCPU.value),
		ResidentBytes: r.median(resident.value),
		OwnBytes:      r.median(ownMemory.value),
		ClientBytes:   r.median(commandMemory.value),
		ReadBytes:     r.median(func(s Sample) float64 { return s.ReadBytes }),
		OtherCPUs:     r.median(func(s Sample) float64 { return s.OtherCPUs }),
		BusiestCPUus:  r.median(busiestCPU.value),
		PauseUs:       r.median(func(s Sample) float64 { return s.PauseUs }),
		LinkSample: LinkSample{
			PeerBytes:   r.median(peerBytes.value),
			BusiestLink: r.median(busiestLink.value),
			IdleCPUs:    r.median(idleCPUs.value),
		},
	}
	r.Median.PauseMinUs, r.Median.PauseMaxUs = r.pauses()
}

func (r *Result) median(figure func(Sample) float64) float64 {
	all := make([]float64, len(r.Rounds))
	for i, s := range r.Rounds {
		all[i] = figure(s)
	}
	return median(all)
}

func median(all []float64) float64 {
	slices.Sort(all)
	middle := len(all) / 2
	if len(all)%2 == 1 {
		return all[middle]
	}
	return (all[middle-1] + all[middle]) / 2
}

// WriteJSON writes all of it, rounds included.
func (r *Report) WriteJSON(to io.Writer) error {
	encoder := json.NewEncoder(to)
	encoder.SetIndent("", "  ")
	return encoder.Encode(r)
}
