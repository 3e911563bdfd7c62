package kv

import "time"

// Detour is the error of a try that has had no effect, because the request belongs elsewhere now:
// in another tenant, or on the other side of a promotion. Route tries it again.
type Detour struct {
	Cause error
	// At is when the request began to wait for a promotion in this try, zero if it does not.
	At time.Time
	// Wait returns nil when the next try is due, or else the final error. since is the first At.
	Wait func(since time.Time) error
}

// Error implements error.
func (d *Detour) Error() string { return d.Cause.Error() }

// Unwrap returns the cause.
func (d *Detour) Unwrap() error { return d.Cause }

// Route calls try until it returns no Detour. It is the only loop that routes a request again. The
// highest layer that may choose anew runs it, and the others return their detours: see WithRoute.
func Route(try func() error) error {
	var since time.Time
	for {
		err := try()
		d, isDetour := err.(*Detour) // one that is wrapped is part of an outcome
		if !isDetour {
			return err
		}
		if since.IsZero() {
			since = d.At
		}
		if err := d.Wait(since); err != nil {
			return err
		}
	}
}
