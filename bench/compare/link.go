package main

import (
	"bytes"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/report"
)

// isolate returns in a process with namespaces of its own, if the options need a cluster.Network.
// The first process waits for that one, and exits with its code.
func (o *options) isolate() error {
	page, _ := os.ReadFile(o.page) // updatePage reports the error
	if o.linkMbit == 0 && !bytes.Contains(page, []byte("--link-mbit")) {
		return nil
	}
	builds := slices.ContainsFunc(o.systems, func(s string) bool { return o.binaries[s] == "" })
	if builds && os.Getpid() != 1 {
		if err := cluster.DownloadModules(); err != nil { // there is no network in there
			return err
		}
	}
	return cluster.Isolate()
}

// apart returns what is to lie between the nodes of a new cluster.
func (o *options) apart() (a cluster.Apart, err error) {
	a.RoundTrip = time.Duration(o.roundTripMillis) * time.Millisecond
	if o.linkMbit > 0 {
		a.Network, err = cluster.NewNetwork(o.linkMbit)
	}
	return a, err
}

// linkSample returns the figures of a slice with limited links, from its start and its end.
func (o *options) linkSample(from, to usage, count float64) (s report.LinkSample) {
	if o.linkMbit == 0 {
		return s
	}
	seconds, busiest := to.at.Sub(from.at).Seconds(), int64(0)
	for i, bytes := range to.traffic.Links {
		busiest = max(busiest, bytes-from.traffic.Links[i])
	}
	return report.LinkSample{
		PeerBytes:   float64(to.traffic.Peers-from.traffic.Peers) / count,
		BusiestLink: float64(8*busiest) / seconds / float64(o.linkMbit*1e6),
		IdleCPUs:    max(0, float64(runtime.NumCPU())-(to.machine-from.machine).Seconds()/seconds),
	}
}
