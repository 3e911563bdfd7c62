package bench

import (
	"crypto/tls"
	"errors"
	"strconv"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Work is the kind of load.
type Work string

// The kinds of load.
const (
	Put   Work = "put"
	Get   Work = "get"
	Mixed Work = "mixed"
)

// Bounds of a load.
const (
	clientsMax    = 4096
	rateMax       = 10_000_000
	keysMax       = 100_000_000
	keyBytesMax   = 64 << 10
	valueBytesMax = 64 << 20
)

// Config says what load to put on whom.
type Config struct {
	// Targets are the servers as host:port; clients spread over them, and
	// move on to the next when one does not answer.
	Targets []string
	// User and Password sign in, unless User is empty. Tenant is that in which root acts.
	User, Password, Tenant string
	// TLS, if not nil, is what all of them speak.
	TLS  *tls.Config
	Work Work
	// ReadPercent is how many of a hundred operations of Mixed are reads.
	ReadPercent int
	// Serializable reads what the server itself has, however old.
	Serializable bool
	// Clients is how many requests are in flight at once.
	Clients int
	// Rate is the number of requests a second, 0 for as many as the clients can send.
	Rate int
	// Total ends the load after so many operations, Duration after so much
	// time; exactly one of them is set.
	Total    int64
	Duration time.Duration
	// Timeout bounds one request.
	Timeout time.Duration
	// Keys is how many different keys there are, chosen evenly.
	Keys int
	// KeyBytes is the length of a key, ValueBytes the length of a value.
	KeyBytes, ValueBytes int
	// Prefix begins every key. Empty, the keys begin with letters and digits
	// in equal parts, so that they meet every shard.
	Prefix string
	// mark names the run in every key, see SetRun.
	mark string
	// Seed makes the choice of keys repeatable.
	Seed uint64
}

// Validate returns kv.ErrInvalid, naming field and bound, for each problem.
func (c *Config) Validate() error {
	var problems []error
	within := func(field string, value, least, most int64) {
		if value < least || value > most {
			problems = append(problems,
				kv.Invalid("%s is %d, it must be from %d to %d", field, value, least, most))
		}
	}
	switch c.Work {
	case Put, Get, Mixed:
	default:
		problems = append(problems, kv.Invalid("work is %q, it must be put, get or mixed", c.Work))
	}
	if len(c.Targets) == 0 {
		problems = append(problems, kv.Invalid("endpoints is empty"))
	}
	if (c.Total > 0) == (c.Duration > 0) {
		problems = append(problems, kv.Invalid("exactly one of total and duration must be set"))
	}
	if c.Timeout <= 0 {
		problems = append(problems, kv.Invalid("timeout is %v, it must be positive", c.Timeout))
	}
	within("reads", int64(c.ReadPercent), 0, 100)
	within("clients", int64(c.Clients), 1, clientsMax)
	within("rate", int64(c.Rate), 0, rateMax)
	within("keys", int64(c.Keys), 1, keysMax)
	within("value-size", int64(c.ValueBytes), 0, valueBytesMax)
	within("key-size", int64(c.KeyBytes), int64(c.keyBytesMin()), keyBytesMax)
	return errors.Join(problems...)
}

// keyBytesMin is the shortest length at which all keys differ, and say of which run
// they are.
func (c *Config) keyBytesMin() int {
	mark := runChars + len("//")
	if c.Prefix != "" {
		return len(c.Prefix) + mark - 1 + c.digits()
	}
	return len("k3") + mark + c.digits()
}

// digits is how many the highest number of a key has.
func (c *Config) digits() int { return len(strconv.Itoa(max(c.Keys-1, 0))) }

// fills reports whether keys have to be there before the measurement.
func (c *Config) fills() bool { return c.Work != Put }

// reads reports whether the operation with this random number is a read.
func (c *Config) reads(random uint64) bool {
	switch c.Work {
	case Get:
		return true
	case Mixed:
		return random%100 < uint64(c.ReadPercent)
	}
	return false
}
