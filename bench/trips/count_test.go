package main

import (
	"testing"
	"time"
)

// TestTripsOf checks that neither the work of a request nor a slow try counts as a round trip.
func TestTripsOf(t *testing.T) {
	o := options{roundTrip: 50}
	near := []time.Duration{400, 120}
	for far, want := range map[time.Duration]int{60: 0, 130: 0, 165: 1, 230: 2} {
		if got := o.tripsOf(near, []time.Duration{900, far}); got != want {
			t.Errorf("%v after %v: %d round trips, want %d", far, near, got, want)
		}
	}
}
