package embed_test

import (
	"testing"

	"github.com/miruvor/miruvor/embed/embedtest"
	"github.com/miruvor/miruvor/internal/api/httpclient"
)

func TestClusterHasAllItsServers(t *testing.T) {
	endpoints := embedtest.StartCluster(t, 3).Endpoints()
	client, err := httpclient.New(httpclient.Options{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	status, err := client.Status(t.Context())
	if err != nil || len(status.Nodes) != 3 || len(endpoints) != 3 {
		t.Errorf("nodes %v at %v: %v", status.Nodes, endpoints, err)
	}
}
