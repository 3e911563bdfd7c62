package mvcc

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/engine/memory"
	"github.com/miruvor/miruvor/internal/kv"
)

// listInPages reads all pages of a request, and returns how many keys it walked. If there are
// further replicas, they take turns with that of v.
func listInPages(t *testing.T, v View, req kv.RangeRequest, further ...*Recent) (walked int) {
	t.Helper()
	for page, replicas := 0, append(further, v.Recent); ; page++ {
		v.Recent = replicas[page%len(replicas)]
		want, _ := View{Reader: v.Reader, Current: v.Current}.Range(req)
		v.Progress = &Progress{}
		if got, _ := rangeInParts(t, v, req, 7); !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v reads %+v; want %+v", req, got, want)
		}
		if walked += v.Progress.walks[0].page.walked; !want.More {
			return walked
		}
		if last := want.KVs[len(want.KVs)-1].Key; req.Reverse {
			req.End = last
		} else {
			req.Start = append(last, 0)
		}
	}
}

func TestListInThePastCountsOnce(t *testing.T) {
	const keys, at = 200, 101 // at which half of them exist
	e := memory.New()
	b := e.NewBatch()
	for i := range kv.Revision(keys) {
		w := Write{Key: fmt.Appendf(nil, "%03d", i*7%keys), Create: i + 2, Version: 1}
		if err := Apply(b, nil, 1, i+2, []Write{w}); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	for _, reverse := range []bool{false, true} {
		v := View{Reader: e, Recent: NewRecent(roomy, keys+1), Current: keys + 1, Closed: at - 1}
		req := kv.RangeRequest{Limit: 5, WantCount: true, Revision: at, Reverse: reverse}
		if walked := listInPages(t, v, req); walked < 8*keys {
			t.Errorf("only %d keys are walked at a revision that may still get writes", walked)
		}
		v.Closed = at
		if walked := listInPages(t, v, req); walked > 3*keys {
			t.Errorf("%d keys are walked", walked)
		}
		if walked := listInPages(t, v, kv.RangeRequest{CountOnly: true, Revision: at}); walked > 0 {
			t.Errorf("%d keys are walked to count them again", walked)
		}
		req.Revision--
		listInPages(t, v, req)
		req.Revision--
		second, third := NewRecent(roomy, keys+1), NewRecent(roomy, keys+1)
		if walked := listInPages(t, v, req, second, third); walked > 7*keys && !reverse {
			t.Errorf("%d keys are walked on three replicas", walked)
		}
	}
}
