package notation

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/lazy"
)

// durationUnits maps lower-case unit names to durations.
var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond,
	"μs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "secs": time.Second,
	"second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute,
	"minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day, "w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

const day = 24 * time.Hour

var (
	errDuration = errors.New("it must be a duration, such as 30s, 5m, 1h30m or 7d")
	spanForm    = lazy.Regexp(`^\s*(\d+(?:\.\d*)?|\.\d+)\s*([a-zA-Zµμ]+)\s*`)
)

// Duration parses a duration in Go's syntax, extended with days, weeks, spaces and
// spelled-out units. Any number but 0 needs a unit.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	text = strings.TrimSpace(text)
	if _, ok := rational(text); ok {
		return 0, fmt.Errorf("its unit is missing: write %[1]ss, %[1]sm or %[1]sh for "+
			"seconds, minutes or hours", text)
	}
	rest, negative := strings.CutPrefix(text, "-")
	sum := new(big.Rat)
	for first := true; first || rest != ""; first = false {
		found := spanForm().FindStringSubmatch(rest)
		if found == nil {
			return 0, errDuration
		}
		number, ok := rational(found[1])
		unit, ok2 := durationUnits[strings.ToLower(found[2])]
		if !ok || !ok2 {
			return 0, errDuration
		}
		if found[2] == "M" {
			return 0, fmt.Errorf("its M can be minutes or months: write %sm for minutes", found[1])
		}
		sum.Add(sum, number.Mul(number, new(big.Rat).SetInt64(int64(unit))))
		rest = rest[len(found[0]):]
	}
	if negative {
		sum.Neg(sum)
	}
	whole := new(big.Int).Quo(sum.Num(), sum.Denom())
	if !whole.IsInt64() || whole.Int64() == math.MinInt64 {
		return 0, errRange
	}
	return time.Duration(whole.Int64()), nil
}
