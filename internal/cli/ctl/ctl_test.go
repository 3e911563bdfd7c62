package ctl

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestMain(m *testing.M) {
	suite.Tune()
	m.Run()
}

// inProcess runs a command in this process, and returns its exit code and its output.
func inProcess(ctx context.Context, args ...string) (code int, out, errs string) {
	var stdout, stderr strings.Builder
	code = execute(ctx, testRoot(), args, &stdout, &stderr)
	return code, stdout.String(), stderr.String()
}

// hangs returns a server that never answers.
func hangs(t *testing.T) (endpoint string, asked <-chan struct{}) {
	seen, release := make(chan struct{}, 100), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		seen <- struct{}{}
		<-release
	}))
	t.Cleanup(func() {
		close(release)
		server.Close()
	})
	return server.URL, seen
}

// A write may time out before it is sent. TestAWriteThatIsNeverAnswered has those that are sent.
func TestAServerThatNeverAnswers(t *testing.T) {
	t.Parallel()
	endpoint, _ := hangs(t)
	for command, want := range map[string]string{
		"get a":   "miruvor: request timed out: no answer from ",
		"put a b": "miruvor: (outcome unknown, .*|request timed out): no answer from ",
		"scan":    "miruvor: nothing came for 50ms\n",
		"status":  "miruvor: request timed out: no answer from ",

		"watch":              "miruvor: the watch did not begin within 50ms\n",
		"lease keep-alive 1": "miruvor: request timed out: no answer from ",
		"compact 1":          "miruvor: (outcome unknown, .*|request timed out): no answer from ",
	} {
		args := append(strings.Fields(command), "--timeout", "50ms", "--endpoints", endpoint)
		code, out, errs := inProcess(t.Context(), args...)
		if code != term.ExitError || out != "" || !regexp.MustCompile("^"+want).MatchString(errs) {
			t.Errorf("%s: %d, %q, %q; want %q", command, code, out, errs, want)
		}
		if strings.Count(errs, "\n") != 1 || strings.Contains(errs, "context") {
			t.Errorf("%s: not one line for people: %q", command, errs)
		}
	}
}

func TestAWriteThatIsNeverAnswered(t *testing.T) {
	const want = "miruvor: outcome unknown, the write may or may not have happened: no answer"
	endpoint, asked := hangs(t)
	for _, command := range []string{"put a b", "compact 1"} {
		ctx, expire := context.WithCancelCause(t.Context())
		go func() {
			<-asked
			expire(context.DeadlineExceeded)
		}()
		args := append(strings.Fields(command), "--timeout", "1m", "--endpoints", endpoint)
		code, out, errs := inProcess(ctx, args...)
		if code != term.ExitError || out != "" || !strings.HasPrefix(errs, want) {
			t.Errorf("%s: %d, %q, %q", command, code, out, errs)
		}
	}
}

func TestASignalEndsWhatIsUnderWay(t *testing.T) {
	endpoint, asked := hangs(t)
	for _, command := range []string{"get a", "put a b", "scan", "status"} {
		ctx, cancel := context.WithCancelCause(t.Context())
		go func() {
			<-asked
			cancel(term.ErrInterrupted)
		}()
		args := append(strings.Fields(command), "--endpoints", endpoint)
		code, out, errs := inProcess(ctx, args...)
		if code != term.ExitInterrupted || out != "" || errs != "miruvor: interrupted\n" {
			t.Errorf("%s: %d, %q, %q", command, code, out, errs)
		}
	}
}

// interrupting interrupts the command at its first output.
type interrupting struct {
	strings.Builder
	interrupt context.CancelCauseFunc
}

func (w *interrupting) Write(p []byte) (int, error) {
	w.interrupt(term.ErrInterrupted)
	return w.Builder.Write(p)
}

// TestInterruptedAsMeant: commands that run until Ctrl-C then end without an error.
func TestInterruptedAsMeant(t *testing.T) {
	store := kvfake.New()
	server := httptest.NewServer(httpapi.New(store, httpapi.Options{}))
	defer server.Close()
	if _, err := store.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: 1, TTL: 9}); err != nil {
		t.Fatal(err)
	}
	put := kv.PutRequest{Key: []byte("a"), Value: []byte("b")}
	if _, err := kv.Put(t.Context(), store, put); err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]string{
		"watch --revision 1 -o json": `{"type":"put","key":"a","value":"b",` +
			`"create_revision":2,"mod_revision":2,"version":1}`,
		"lease keep-alive 1": "lease 1, 9 of 9 s left",
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		out, errs := &interrupting{interrupt: cancel}, &strings.Builder{}
		args := append(strings.Fields(command), "--endpoints", server.URL)
		code := execute(ctx, testRoot(), args, out, errs)
		if code != term.ExitOK || out.String() != want+"\n" || errs.String() != "" {
			t.Errorf("%s: %d, %q, %q", command, code, out, errs)
		}
	}
}

func testRoot() *cobra.Command {
	root := &cobra.Command{Use: "miruvor", SilenceErrors: true, SilenceUsage: true}
	root.AddGroup(&cobra.Group{ID: term.GroupServer})
	AddCommands(root, "")
	return root
}

// execute runs a command line without input, and returns its exit code.
func execute(ctx context.Context, root *cobra.Command, args []string, out, errs io.Writer) int {
	root.SetArgs(args)
	root.SetIn(strings.NewReader(""))
	root.SetOut(out)
	root.SetErr(errs)
	err := root.ExecuteContext(ctx)
	term.Report(errs, err)
	return term.ExitCode(err)
}

func TestEachCommandCanBeAddedAlone(t *testing.T) {
	for name := range commands {
		root := &cobra.Command{}
		found := AddCommands(root, name)
		if added := root.Commands(); !found || len(added) != 1 || added[0].Name() != name {
			t.Errorf("%s: found is %v, and %d commands are added", name, found, len(added))
		}
	}
}
