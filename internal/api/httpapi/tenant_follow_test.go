package httpapi_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// fakeFollowers has the status of the first tenant.
type fakeFollowers struct {
	httpapi.Followers
	first atomic.Pointer[kv.FollowStatus]
}

func (f *fakeFollowers) FollowStatuses(context.Context) map[kv.ShardID]*kv.FollowStatus {
	return map[kv.ShardID]*kv.FollowStatus{kv.FirstTenant: f.first.Load()}
}

func TestNoDeletionDuringAPromotion(t *testing.T) {
	t.Parallel()
	address, host := newBackupServer(t)
	root, err := httpclient.New(httpclient.Options{
		Endpoints: []string{address}, User: "root", Password: "r",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if _, err := root.CreateTenant(t.Context(), kvjson.TenantRequest{Name: "a"}); err != nil {
		t.Fatal(err)
	}
	host.followers.first.Store(&kv.FollowStatus{State: kv.Promoting})
	if err := root.DeleteTenant(t.Context(), "a"); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("during the promotion: %v", err)
	}
	host.followers.first.Store(&kv.FollowStatus{State: kv.Following})
	if err := root.DeleteTenant(t.Context(), "a"); err != nil {
		t.Errorf("after it is called off: %v", err)
	}
}
