package certs

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// reloadInterval is the time between two reads of the files.
	reloadInterval = 5 * time.Second
	// warnInterval is the time between two warnings about an expiry.
	warnInterval = 24 * time.Hour
)

// Source has the current certificates of a port. It also collects their metrics. All
// methods are safe for concurrent use.
type Source struct {
	files Files
	// port is "client" or "peer".
	port     string
	log      *slog.Logger
	latest   atomic.Pointer[Set]
	failures atomic.Uint64
}

// NewSource reads files. port names the port in logs and metrics.
func NewSource(files Files, port string, log *slog.Logger) (*Source, error) {
	set, err := Load(files)
	if err != nil {
		return nil, err
	}
	s := &Source{files: files, port: port, log: log}
	s.latest.Store(set)
	return s, nil
}

// Latest returns the last valid content of the files.
func (s *Source) Latest() *Set { return s.latest.Load() }

// CountFailure counts a failed handshake.
func (s *Source) CountFailure() { s.failures.Add(1) }

// Watch reloads the files every few seconds, until ctx ends. It logs changes, and
// warnings about the expiry.
func (s *Source) Watch(ctx context.Context) {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	var failure repeatedError
	var warned time.Time
	for {
		if now := time.Now(); now.Sub(warned) >= warnInterval {
			warned = now
			s.warnOfExpiry(now)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		changed, err := s.reload()
		if failure.isSecond(err) {
			s.log.Error("changed certificate files can't be used; the node goes on with what "+
				"it has read before", "port", s.port, "cause", err)
		}
		if changed {
			warned = time.Time{}
		}
	}
}

// reload reads the files, and reports whether they have changed.
func (s *Source) reload() (changed bool, err error) {
	set, err := Load(s.files)
	if err != nil || set.sum == s.Latest().sum {
		return false, err
	}
	s.latest.Store(set)
	s.log.Info("has read changed certificate files", "port", s.port, "expires", s.expiry())
	return true, nil
}

// repeatedError reports errors that come twice in a row. A certificate and its key are
// two files, so the first error may mean that only one of them has changed yet.
type repeatedError struct {
	last  string
	times int
}

func (r *repeatedError) isSecond(err error) bool {
	if err == nil {
		*r = repeatedError{}
		return false
	}
	if err.Error() != r.last {
		*r = repeatedError{last: err.Error()}
	}
	r.times++
	return r.times == 2
}
