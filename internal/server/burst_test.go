package server

import (
	"sync"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// A burst of more bytes than a shard takes at a time waits, since etcd's clients don't retry.
func TestBurstOfLongValues(t *testing.T) {
	suite.SkipIfQuick(t)
	synctest.Test(t, func(t *testing.T) {
		client := pb.NewKVClient(startDistant(t, "quorum", 1).conns[1])
		value := make([]byte, 1<<20)
		var puts sync.WaitGroup
		for i := range 8 + int(admission.WriteBytes.Default)/len(value) {
			puts.Go(func() {
				put := &pb.PutRequest{Key: []byte{byte(i)}, Value: value}
				if _, err := client.Put(t.Context(), put); err != nil {
					t.Errorf("put %d: %v", i, err)
				}
			})
		}
		puts.Wait()
	})
}
