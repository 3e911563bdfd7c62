package mvcc

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func keysIn(resp *kv.RangeResponse) string {
	var keys []string
	for _, pair := range resp.KVs {
		keys = append(keys, string(pair.Key))
	}
	return fmt.Sprint(keys)
}

func TestSelectionSpendsOnlyItsAnswer(t *testing.T) {
	const keys = 5000
	v := View{Reader: created(t, keys, 2), Current: 2, BytesMax: 200}
	for want, s := range map[string]kv.Selection{
		"[k0000 k0001]": {SortBy: kv.SortByMod, Descending: true, Best: 2},
		"[k4998 k4999]": {Descending: true, Best: 2},
		"[]":            {MinMod: 3},
	} {
		got, _ := rangeInParts(t, v, kv.RangeRequest{Select: &s, WantCount: true}, 70)
		if keysIn(&got) != want || got.Count != keys || got.More {
			t.Errorf("%+v: %+v, want %s", s, got, want)
		}
	}
	for _, s := range []kv.Selection{{MinMod: 2}, {Best: 10}} {
		v.Progress = &Progress{}
		v.Progress.NextPart(keys / 2)
		if _, err := v.Range(kv.RangeRequest{Select: &s}); !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

// The key in flight is the best unless its revision turns out too high for the filter.
func TestSelectionKeepsProvisionalKeys(t *testing.T) {
	v := View{Reader: created(t, 5000, 2), Overlay: NewOverlay(), Current: 2}
	v.Overlay.Add(1, Provisional(1), []Write{{Key: []byte("k0007"), Create: 2, Version: 2}})
	s := &kv.Selection{MaxMod: 3, SortBy: kv.SortByMod, Descending: true, Best: 1}
	req := &kv.TxnRequest{Success: []kv.Op{{Range: &kv.RangeRequest{Select: s}}}}
	eval, err := Evaluate(v, req, Provisional(2))
	if err != nil {
		t.Fatal(err)
	}
	if got := keysIn(eval.Response.Results[0].Range); got != "[k0000 k0007]" {
		t.Error(got)
	}
}
