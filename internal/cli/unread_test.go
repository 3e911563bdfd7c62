//go:build unix

package cli

import (
	"errors"
	"log/slog"
	"net/http/httptest"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// stocked returns the endpoint of a store with data of all kinds to print.
func stocked(t *testing.T) (endpoint string) {
	t.Helper()
	store := kvfake.New()
	users := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{})
	api := httpapi.New(store, httpapi.Options{Maintainer: store, Users: users})
	server := httptest.NewServer(api)
	t.Cleanup(func() {
		users.Close()
		server.CloseClientConnections()
		server.Close()
	})
	_, err := store.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: 1, TTL: 60})
	_, err2 := kv.Put(t.Context(), store,
		kv.PutRequest{Key: []byte("a"), Value: []byte("b"), Lease: 1})
	_, err3 := store.RaiseAlarm(t.Context(), kv.Alarm{Node: 1, Kind: kv.AlarmNoSpace})
	if err := errors.Join(err, err2, err3); err != nil {
		t.Fatal(err)
	}
	return server.URL
}

// full is a file on a full disk.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// TestAnswersThatCannotBeWritten: a failed write of the output, as to a full disk, is
// reported once.
func TestAnswersThatCannotBeWritten(t *testing.T) {
	endpoint := stocked(t)
	for _, command := range []string{
		"get a", "scan", "scan -o json", "scan --count", "status", "status -o json",
		"lease list", "lease list -o json", "lease ttl 1 --keys", "alarm list",
		"watch --revision 1 --limit 1", "lease keep-alive 1 --once", "backup -",
	} {
		var errs strings.Builder
		args := append(strings.Fields(command), "--endpoints", endpoint)
		code := runRoot(t.Context(), newRoot(nil), args, strings.NewReader(""), full{}, &errs)
		text := errs.String()
		if code != term.ExitError || strings.Count(text, "no space left on device") != 1 ||
			strings.Count(text, "\n") != 1 {
			t.Errorf("%s: %d, %q", command, code, text)
		}
	}
}

// TestAWatchWithoutAReader: a watch ends when nobody can read its output any more, even
// without events.
func TestAWatchWithoutAReader(t *testing.T) {
	r, w := pipe(t)
	var errs strings.Builder
	watch := exec.Command("miruvor", "watch", "--endpoints", stocked(t))
	watch.Stdout, watch.Stderr = w, &errs
	if err := watch.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = w.Close(), r.Close()
	var exit *exec.ExitError
	err := watch.Wait()
	if !errors.As(err, &exit) || exit.ExitCode() != term.ExitUnread || errs.String() != "" {
		t.Errorf("%v, %q", err, errs.String())
	}
}
