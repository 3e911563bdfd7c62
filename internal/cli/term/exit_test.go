package term

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestExitCodesAndLines(t *testing.T) {
	invalid := kv.Invalid("limit is %d", 3)
	for name, test := range map[string]struct {
		err  error
		code int
		text string
	}{
		"none":        {nil, 0, ""},
		"plain":       {errors.New("boom"), 1, "miruvor: boom\n"},
		"usage":       {Usagef("--x is 3"), 2, "miruvor: --x is 3\n"},
		"no":          {Nof("there is no key a"), 3, "miruvor: there is no key a\n"},
		"wrapped no":  {fmt.Errorf("get: %w", Nof("gone")), 3, "miruvor: get: gone\n"},
		"interrupted": {ErrInterrupted, 130, "miruvor: interrupted\n"},
		"refused":     {invalid, 1, "miruvor: limit is 3\n"},
		"joined": {
			Usage(errors.Join(invalid, errors.Join(errors.New("b"), errors.New("c")))),
			2, "miruvor: limit is 3\nmiruvor: b\nmiruvor: c\n",
		},
		"a text of two lines": {errors.New("a\nb"), 1, "miruvor: a; b\n"},
		"joined inside": {
			fmt.Errorf("x: %w", errors.Join(errors.New("a"), errors.New("b"))),
			1, "miruvor: x: a; b\n",
		},
	} {
		var text strings.Builder
		Report(&text, test.err)
		if code := ExitCode(test.err); code != test.code || text.String() != test.text {
			t.Errorf("%s: %d and %q, want %d and %q",
				name, code, text.String(), test.code, test.text)
		}
	}
}

func TestASignalIsTheReasonOfWhatFailedBecauseOfIt(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	failed := errors.New("failed")
	if got := Ended(ctx, failed); !errors.Is(got, failed) {
		t.Errorf("before the signal: %v", got)
	}
	cancel(ErrInterrupted)
	if got := Ended(ctx, failed); !errors.Is(got, ErrInterrupted) {
		t.Errorf("after the signal: %v", got)
	}
	if got := Ended(ctx, nil); got != nil {
		t.Errorf("what succeeded all the same: %v", got)
	}
}

// TestErrorsSayWhatToDo: errors have advice where the cause alone is not enough.
func TestErrorsSayWhatToDo(t *testing.T) {
	for want, err := range map[string]error{
		"request timed out; see miruvor status": kv.ErrTimeout,
		"no endpoint can be reached: a:1: connection refused; is the node running? " +
			"--endpoints or MIRUVOR_ENDPOINTS names others": fmt.Errorf("%w: a:1: %w",
			httpclient.ErrUnreachable, syscall.ECONNREFUSED),
		"no endpoint can be reached: a:1: no such host": fmt.Errorf("%w: a:1: %w",
			httpclient.ErrUnreachable, errors.New("no such host")),
		"a block is bad; check it": fmt.Errorf("%w; check it",
			errors.Join(errors.New("a block is bad"), errors.New("a block is bad"))),
		"source: it is a peer port": errors.New(
			"source: rpc error: code = FailedPrecondition desc = it is a peer port"),
	} {
		if got := OneLine(err); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
