package etcdtest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// The commands of scripts that are not calls.
const (
	verbBegin = "begin"
	verbFresh = "fresh"
	verbWatch = "watch"
	verbRecv  = "recv"
	verbClose = "close"
	verbTimes = "times"
)

// callTimeout is the timeout of a call, and of cancelling a watch.
const callTimeout = 30 * time.Second

// catchUp is the time until all watches of an etcd have caught up.
const catchUp = 250 * time.Millisecond

// Runner runs scripts on a server, one at a time. Nobody else may use the server
// meanwhile.
type Runner struct {
	Conn grpc.ClientConnInterface
	// Quiet is the silence after which a stream of watches counts as complete, if the
	// response is not known.
	Quiet time.Duration
	// Patience is the timeout for a known response on a stream.
	Patience time.Duration
	// Thorough continues after a mismatch; otherwise the steps up to the next begin are
	// skipped, since few of them could match.
	Thorough bool
	// Etcd says that the server is an etcd 3.7. It sends a watch previous versions if
	// another watch requested them and came first. And a watch of the past takes a
	// while until it counts like any other: the runner waits for that.
	Etcd bool

	// begun is the time when the script began.
	begun time.Time
	// base is the server's revision that is revision 1 of the script.
	base int64
	// lease is the last ID that the server chose, in decimal, member the server's own.
	lease  string
	member string
	// token is the result of the last Authenticate.
	token   string
	streams map[string]*stream
}

// Mismatch is a request with another response than etcd's.
type Mismatch struct {
	Script  string
	Line    int
	Request string
	Got     string
	Want    string
}

func (m Mismatch) String() string {
	return fmt.Sprintf("%s:%d:\n%s\n---- got\n%s---- want\n%s",
		m.Script, m.Line, m.Request, m.Got, m.Want)
}

// Record runs the script on a server and stores its responses in the script.
func (r *Runner) Record(ctx context.Context, s *Script) error {
	defer r.closeStreams()
	return r.run(ctx, s, func(step *Step) (goOn bool, err error) {
		step.Answer, err = r.do(ctx, step.Request, nil)
		return true, err
	})
}

// Replay runs the script on a server and compares the responses. An error means that
// the script is invalid, or that the server does not answer at all.
func (r *Runner) Replay(ctx context.Context, s *Script) ([]Mismatch, error) {
	var found []Mismatch
	err := r.run(ctx, s, func(step *Step) (goOn bool, err error) {
		got, err := r.do(ctx, step.Request, &step.Answer)
		if err == nil && got != step.Answer {
			found = append(found, Mismatch{s.Name, step.Line, step.Request, got, step.Answer})
			if !r.Thorough {
				r.closeStreams() // the remaining responses don't count
			}
			return r.Thorough, nil
		}
		return true, err
	})
	if rest := r.closeStreams(); rest != "" {
		found = append(found, Mismatch{s.Name, len(s.Steps), "(the end)", rest, ""})
	}
	return found, err
}

// run runs each step until one returns false; then it skips those up to the next begin.
func (r *Runner) run(
	ctx context.Context, s *Script, do func(*Step) (goOn bool, err error),
) error {
	r.streams = map[string]*stream{}
	skipping := false
	for i := range s.Steps {
		step := &s.Steps[i]
		if skipping && step.Request != verbBegin {
			continue
		}
		goOn, err := do(step)
		if err != nil {
			return fmt.Errorf("%s:%d: %w", s.Name, step.Line, err)
		}
		skipping = !goOn
	}
	return nil
}

// do runs one request; want is the expected response, nil if it is unknown.
func (r *Runner) do(ctx context.Context, request string, want *string) (string, error) {
	cmd, err := parseCommand(r.expand(request))
	if err != nil {
		return "", err
	}
	if r.Etcd && want != nil && len(r.streams) > 0 && minds(request) {
		pause(ctx, catchUp)
	}
	if cmd.meta != nil {
		ctx = metadata.NewOutgoingContext(ctx, cmd.meta)
	}
	switch cmd.verb {
	case verbFresh:
		rest := r.closeStreams()
		r.begun, r.base, r.lease = time.Now(), firstRevision, ""
		return rest, nil
	case verbBegin:
		return r.closeStreams(), r.begin(ctx)
	case verbWatch:
		return r.sendWatches(ctx, cmd, want)
	case verbRecv:
		return r.receive(ctx, cmd, want)
	case verbClose:
		return r.closeStream(cmd.args)
	case verbTimes:
		return r.repeat(ctx, cmd)
	}
	return r.call(ctx, cmd)
}

// repeat sends the request below repeatedly, and returns the last response.
func (r *Runner) repeat(ctx context.Context, cmd command) (answer string, err error) {
	times, err := strconv.Atoi(cmd.args)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", verbTimes, cmd.args, err)
	}
	for i := 0; i < times && err == nil; i++ {
		answer, err = r.do(ctx, strings.ReplaceAll(cmd.body, "#", strconv.Itoa(i)), nil)
	}
	return answer, err
}

// minds reports whether the response may differ while watches catch up.
func minds(request string) bool {
	return strings.HasPrefix(request, "Compact") || cancels(request) ||
		strings.HasSuffix(request, "\nprogress")
}

// cancels reports whether the request cancels a watch.
func cancels(request string) bool { return strings.Contains(request, "\ncancel ") }

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
