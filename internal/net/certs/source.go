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
	// expiryNotice is how long before its expiry a certificate causes warnings,
	// warnInterval the time between two of them.
	expiryNotice = 30 * 24 * time.Hour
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
	s.log.Info("has read changed certificate files", "port", s.port, "expires", set.expiry())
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

// expiry returns the earliest expiry time in the set, including the authority's.
func (s *Set) expiry() time.Time {
	end := s.authorityEnd
	if s.Cert != nil && (end.IsZero() || s.Cert.Leaf.NotAfter.Before(end)) {
		end = s.Cert.Leaf.NotAfter
	}
	return end
}

func (s *Source) warnOfExpiry(now time.Time) {
	set := s.Latest()
	warn := func(path string, end time.Time) {
		switch left := end.Sub(now); {
		case end.IsZero() || left > expiryNotice:
		case left <= 0:
			s.log.Error("certificate has expired: replace the file; no restart is needed",
				"port", s.port, "file", path, "expired", end)
		default:
			s.log.Warn("certificate expires soon: replace the file; no restart is needed",
				"port", s.port, "file", path, "expires", end, "days", int(left.Hours()/24))
		}
	}
	if set.Cert != nil {
		warn(s.files.Cert, set.Cert.Leaf.NotAfter)
	}
	if set.DialCert != nil {
		warn(s.files.DialCert, set.DialCert.Leaf.NotAfter)
	}
	warn(s.files.Authority, set.authorityEnd)
}
