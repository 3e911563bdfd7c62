package server

import (
	"os"

	"github.com/prometheus/client_golang/prometheus"
)

// fileMetrics returns etcd's metrics of open files. As there, only Linux has them. A limit
// of 0 means that the process belongs to a program that embeds the server.
func fileMetrics(limit int) []prometheus.Collector {
	const openFiles = "/proc/self/fd"
	if _, err := os.Stat(openFiles); err != nil || limit == 0 {
		return nil
	}
	used := func() float64 {
		files, err := os.ReadDir(openFiles)
		if err != nil {
			return float64(limit) // no descriptor was left to list them
		}
		return float64(len(files))
	}
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(
			prometheus.GaugeOpts{Name: "os_fd_used", Help: "Open file descriptors."}, used),
		prometheus.NewGaugeFunc(
			prometheus.GaugeOpts{Name: "os_fd_limit", Help: "Limit of open file descriptors."},
			func() float64 { return float64(limit) }),
	}
}
