package settings

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
)

// etcdOptions are the settings of etcd's API. Names and defaults are etcd's.
type etcdOptions struct {
	progressInterval time.Duration
	streamsMax       uint32
	keepaliveMinTime time.Duration
	// Zero is never for both.
	keepaliveInterval, keepaliveTimeout time.Duration
}

// progressIntervalMin is etcd's minimum.
const progressIntervalMin = 100 * time.Millisecond

func (e *etcdOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.DurationVar(&e.progressInterval, "watch-progress-notify-interval", 10*time.Minute,
		"how often an idle watch is sent a progress notification, if\nit asked for them")
	flags.Uint32Var(&e.streamsMax, "max-concurrent-streams", math.MaxUint32,
		"maximum number of concurrent requests and streams of a gRPC\nconnection")
	flags.DurationVar(&e.keepaliveMinTime, "grpc-keepalive-min-time", 5*time.Second,
		"shortest time between two pings of a gRPC client; the\n"+
			"connection of one that pings more often is closed")
	flags.DurationVar(&e.keepaliveInterval, "grpc-keepalive-interval", 2*time.Hour,
		"a gRPC client that is silent for this long is pinged; 0 is\nnever")
	flags.DurationVar(&e.keepaliveTimeout, "grpc-keepalive-timeout", 20*time.Second,
		"how long it has to answer a ping; then the connection is\nclosed. 0 is never")
}

func (e *etcdOptions) check() []error {
	var problems []error
	atLeast := func(flag string, value, least time.Duration) {
		if value < least {
			problems = append(problems,
				fmt.Errorf("--%s is %v, it must be %v at least", flag, value, least))
		}
	}
	atLeast("watch-progress-notify-interval", e.progressInterval, progressIntervalMin)
	atLeast("grpc-keepalive-min-time", e.keepaliveMinTime, 0)
	atLeast("grpc-keepalive-interval", e.keepaliveInterval, 0)
	atLeast("grpc-keepalive-timeout", e.keepaliveTimeout, 0)
	if e.streamsMax == 0 {
		problems = append(problems,
			fmt.Errorf("--max-concurrent-streams is 0, it must be 1 at least"))
	}
	return problems
}

func (e *etcdOptions) options() etcdapi.ServerOptions {
	const never = math.MaxInt64
	return etcdapi.ServerOptions{
		StreamsMax: e.streamsMax,
		// In KeepaliveMinTime, zero is the default.
		KeepaliveMinTime:  max(e.keepaliveMinTime, 1),
		KeepaliveInterval: cmp.Or(e.keepaliveInterval, never),
		KeepaliveTimeout:  cmp.Or(e.keepaliveTimeout, never),
	}
}
