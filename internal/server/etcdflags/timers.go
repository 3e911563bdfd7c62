package etcdflags

import (
	"slices"
	"strconv"
	"time"
)

// timers translates etcd's times, which are milliseconds. Its default election timeout is not ours,
// so that counts too if it is given.
func (t *Translation) timers() {
	for _, name := range []string{"heartbeat-interval", "election-timeout"} {
		value := t.values[name]
		switch millis, err := strconv.ParseUint(value, 0, 32); {
		case value == "":
		case err != nil:
			t.add(name, value) // it may have a unit
		default:
			t.add(name, strconv.FormatUint(millis, 10)+"ms")
		}
	}
}

// compareInterval translates the times of etcd's two checks, which are one here.
func (t *Translation) compareInterval() {
	var times []time.Duration
	for _, name := range []string{"corrupt-check-time", "compact-hash-check-time"} {
		value := t.values[name]
		d, err := time.ParseDuration(value)
		if nanos, bad := strconv.ParseInt(value, 10, 64); bad == nil { // as etcd's file has it
			d, err = time.Duration(nanos), nil
		}
		if d > 0 {
			times = append(times, d)
		} else if err != nil && value != "" {
			t.Ignored = append(t.Ignored, Note{name, "it is no duration"})
		}
	}
	if len(times) > 0 {
		t.add("compare-interval", slices.Min(times).String())
	}
}
