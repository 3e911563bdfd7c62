package httpapi_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/backup/online"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/versions"
)

func newBackups(t *testing.T, n online.Node, store kv.Store, users *auth.Keeper) *online.Service {
	return online.New(online.Config{
		Node: n, Store: store, Users: users, Temp: t.TempDir(), Log: slog.New(slog.DiscardHandler),
	}, prometheus.NewRegistry())
}

// backupHost has tenants that can be restored, as long as they are empty.
type backupHost struct {
	fakehost.Host
	isBroken  atomic.Bool
	followers fakeFollowers
}

func (h *backupHost) Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error) {
	if h.isBroken.Load() {
		return nil, kv.ErrCorrupt
	}
	t, err := h.Host.Tenant(ctx, id)
	return emptyTenant{t}, err
}

type emptyTenant struct{ kv.Tenant }

func (emptyTenant) Follow(context.Context, wire.Follow) (wire.Followed, error) {
	return wire.Followed{}, nil
}

func (emptyTenant) Fill(context.Context, versions.Source) error { return nil }

// newBackupServer returns the address of a server with the user root:r.
func newBackupServer(t *testing.T) (string, *backupHost) {
	host := &backupHost{Host: fakehost.Host{Store: kvfake.New()}}
	users := auth.NewKeeper(host, slog.New(slog.DiscardHandler), quickHashes)
	t.Cleanup(users.Close)
	hash, err := users.HashPassword(t.Context(), "r")
	if err = errors.Join(err, users.Change(t.Context(), auth.All(
		auth.AddUser("root", hash), auth.GrantRole("root", auth.Root), auth.Enable([]byte("key")),
	))); err != nil {
		t.Fatal(err)
	}
	guard := auth.NewGuard(host, users)
	server := httptest.NewServer(httpapi.New(guard, httpapi.Options{
		Users: users, Versions: host, Followers: &host.followers,
		Backups: newBackups(t, host, guard, users),
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), host
}

// tellBackups is the story of the routes whose bodies are no text.
func tellBackups(t *testing.T, doc *description) {
	address, host := newBackupServer(t)
	ask := func(method, pattern, query string, body []byte) ([]byte, error) {
		url := "http://root:r@" + address + strings.Replace(pattern, "{id}", "a", 1) + query
		req, _ := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		body, err = io.ReadAll(resp.Body)
		if doc.check(t, method, pattern, resp, body); resp.StatusCode != http.StatusOK {
			err = errors.New(string(body))
		}
		return body, err
	}
	file, err1 := ask("GET", "/v1/backup", "", nil)
	_, err2 := ask("POST", "/v1/tenants/{id}/restore", "?from_tenant=default&bump_revision=0", file)
	_, err3 := ask("POST", "/v1/tenants/{id}/rewind", "?revision=1", nil)
	client, err := httpclient.New(httpclient.Options{
		Endpoints: []string{address}, User: "root", Password: "r",
	})
	if err = errors.Join(err1, err2, err3, err); err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	host.isBroken.Store(true)
	if _, err := ask("GET", "/v1/backup", "", nil); err == nil {
		t.Error("a backup that lacks a tenant looks complete")
	}
	err = client.Backup(t.Context(), 0, func(r io.Reader) error {
		_, err := io.ReadAll(r)
		return err
	})
	if !errors.Is(err, httpclient.ErrBrokenOff) || !strings.Contains(err.Error(), `tenant "a"`) {
		t.Errorf("the cause is missing: %v", err)
	}
}
