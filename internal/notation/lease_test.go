package notation

import (
	"math"
	"testing"
)

func TestLeaseWithSign(t *testing.T) {
	for text, want := range map[string]int64{
		"-42": -42, "-2a": -42, "-0x10": -16, "-000000000000010": -16, "0000000000000010": 16,
		"-9223372036854775808": math.MinInt64, "-0": 0, "--1": 0, "+1": 0, "0x-1": 0, "-": 0,
	} {
		if got, err := Lease(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q is %d, %v; want %d", text, got, err, want)
		}
	}
}
