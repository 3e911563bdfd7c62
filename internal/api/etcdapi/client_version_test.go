package etcdapi

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestClientVersion: the client's version has to be UTF-8. grpc-go's clients can't send
// anything else, so the test calls Admit directly.
func TestClientVersion(t *testing.T) {
	limiters := newLimiters(nil, requestTimeoutDefault)
	g := newAdmitter(kvfake.New(), limiters, t.Context(), nil)
	for version, want := range map[string]error{
		"3.7.3": nil, "": nil, "\xff": rpctypes.ErrGRPCInvalidClientAPIVersion,
	} {
		header := metadata.MD{rpctypes.MetadataClientAPIVersionKey: {version}}
		_, err := g.Admit(t.Context(), "/etcdserverpb.KV/Range", header)
		if !errors.Is(err, want) {
			t.Errorf("version %q: %v", version, err)
		}
	}
}
