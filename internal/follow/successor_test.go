package follow

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// toldLineage is a source that answers nothing else.
type toldLineage struct {
	Source
	told lineage
}

func (s toldLineage) Range(context.Context, kv.RangeRequest) (kv.RangeResponse, error) {
	value, err := json.Marshal(s.told)
	return kv.RangeResponse{KVs: []kv.KeyValue{{Value: value}}}, err
}

func (s toldLineage) Peek(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	return s.Range(ctx, req)
}

func (toldLineage) Close() {}

// After a failover, the old primary's address often leads to the new one.
func TestPrimaryIsNotItsOwnSuccessor(t *testing.T) {
	itself := toldLineage{told: lineage{State: kv.Primary, Fence: 7, Forced: true}}
	s := New(firstNode{}, Config{Dial: func(Address) (Source, error) { return itself, nil }})
	err := s.meet(t.Context(), &record{Fence: 7}, Address{}, true).failure
	if err == nil || !strings.Contains(err.Error(), "itself") {
		t.Errorf("it finds %v", err)
	}
}
