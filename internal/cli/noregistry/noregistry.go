// Package noregistry makes Prometheus' default registry drop all metrics. Nodes have registries of
// their own, but etcd's packages, which read its data directories, register dozens of metrics
// when the program starts. That would take a fifth of the time of each short command.
//
// Go initializes this package before those, because its import path sorts before theirs. Only the
// binary imports it: a program that embeds a node keeps its registry.
package noregistry

import "github.com/prometheus/client_golang/prometheus"

func init() { prometheus.DefaultRegisterer = dropping{} }

type dropping struct{}

func (dropping) Register(prometheus.Collector) error  { return nil }
func (dropping) MustRegister(...prometheus.Collector) {}
func (dropping) Unregister(prometheus.Collector) bool { return false }
