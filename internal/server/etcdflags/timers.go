package etcdflags

import "strconv"

// timers translates etcd's times, which are milliseconds. Its default election timeout is not ours,
// so that counts too if it is given.
func (t *Translation) timers() {
	for _, name := range []string{"heartbeat-interval", "election-timeout"} {
		value := t.values[name]
		switch millis, err := strconv.ParseUint(value, 0, 32); {
		case value == "":
		case err != nil:
			t.add(name, value) // 0.3.0 has started with a unit
		default:
			t.add(name, strconv.FormatUint(millis, 10)+"ms")
		}
	}
}
