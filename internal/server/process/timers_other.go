//go:build !linux || cgo

package process

// relaxTimers does nothing: there is no timer slack, or timers_cgo_linux.go has set it.
func relaxTimers() {}
