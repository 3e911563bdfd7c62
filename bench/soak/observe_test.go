package main

import "testing"

func TestCheckLevels(t *testing.T) {
	for leak, fails := range map[float64]bool{0: false, 100: true} {
		var samples []sample
		for i := range 100 {
			s := sample{}
			for _, l := range levels {
				s[l.metric] = 1000 * l.unit
			}
			s["go_goroutines"] += leak * float64(i)
			samples = append(samples, s)
		}
		if err := checkLevels(samples); (err != nil) != fails {
			t.Errorf("with a leak of %v: %v", leak, err)
		}
	}
}
