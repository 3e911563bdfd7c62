package mvcc

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// listInPages reads all pages of a request, and returns how many keys it walked. If there are
// further replicas, they take turns with that of v.
func listInPages(t *testing.T, v View, req kv.RangeRequest, further ...*Derived) (walked int) {
	t.Helper()
	for page, replicas := 0, append(further, v.Derived); ; page++ {
		v.Derived = replicas[page%len(replicas)]
		want, _ := View{Reader: v.Reader, Current: v.Current}.Range(req)
		v.Progress = &Progress{}
		w := v.Progress.currentWalk()
		if got, _ := rangeInParts(t, v, req, 7); !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v reads %+v; want %+v", req, got, want)
		}
		if walked += w.page.walked; !want.More {
			return walked
		}
		if last := want.KVs[len(want.KVs)-1].Key; req.Reverse {
			req.End = last
		} else {
			req.Start = append(last, 0)
		}
	}
}

// createdOneByOne returns an engine with keys that were created in no order, from revision 2 on.
func createdOneByOne(t *testing.T, keys kv.Revision) engine.Engine {
	e := memory.New()
	b := e.NewBatch()
	for i := range keys {
		w := Write{Key: fmt.Appendf(nil, "%03d", i*7%keys), Create: i + 2, Version: 1}
		if err := Apply(b, nil, 1, i+2, []Write{w}); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	return e
}

// startedAt returns derived state whose counts don't reach below a revision.
func startedAt(rev kv.Revision) *Derived {
	return counting(rangestat.New(rangestat.Bounds{BlockKeys: 1}, kv.Range{}, rev))
}

func TestListInThePastCountsOnce(t *testing.T) {
	const keys, at = 200, 101 // at which half of them exist
	e := createdOneByOne(t, keys)
	for _, reverse := range []bool{false, true} {
		v := View{
			Reader: e, Derived: startedAt(keys + 1), Current: keys + 1, Closed: at - 1,
		}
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
		second, third := startedAt(keys+1), startedAt(keys+1)
		if walked := listInPages(t, v, req, second, third); walked > 7*keys {
			t.Errorf("%d keys are walked on three replicas", walked)
		}
	}
}

// Each request times out after three parts. Whatever their limits and directions, they go on
// with the count of the ones before.
func TestCountInThePastOutlastsItsRequest(t *testing.T) {
	const keys, at, partKeys = 200, 101, 7
	e := createdOneByOne(t, keys)
	forms := []kv.RangeRequest{
		{Limit: 2, WantCount: true, Revision: at},
		{CountOnly: true, Revision: at},
		{Limit: 1, WantCount: true, Revision: at, Reverse: true},
	}
	for first := range forms {
		v := View{Reader: e, Derived: startedAt(keys + 1), Current: keys + 1, Closed: at}
		for try, err := 0, ErrUnfinished; err != nil; try++ {
			if !errors.Is(err, ErrUnfinished) || try > keys/partKeys {
				t.Fatalf("after %d tries: %v", try, err)
			}
			req := forms[(first+try)%len(forms)]
			var got kv.RangeResponse
			v.Progress = &Progress{}
			for part := 0; part < 3 && err != nil; part++ {
				v.Progress.NextPart(partKeys)
				got, err = v.Range(req)
			}
			want, _ := View{Reader: e, Current: v.Current}.Range(req)
			if err == nil && !reflect.DeepEqual(got, want) {
				t.Errorf("%+v reads %+v; want %+v", req, got, want)
			}
		}
	}
}

// Requests that count the same keys at the same time walk them about once.
func TestCountsInThePastShareTheirWalk(t *testing.T) {
	const keys, at = 200, 101
	v := View{
		Reader: createdOneByOne(t, keys), Derived: startedAt(keys + 1),
		Current: keys + 1, Closed: at,
	}
	req := kv.RangeRequest{Limit: 1, WantCount: true, Revision: at}
	want, _ := View{Reader: v.Reader, Current: v.Current}.Range(req)
	running, parts := []*Progress{{}, {}, {}, {}}, 0
	for ; len(running) > 0; parts++ {
		v.Progress, running = running[0], running[1:]
		v.Progress.NextPart(5)
		switch got, err := v.Range(req); {
		case errors.Is(err, ErrUnfinished):
			running = append(running, v.Progress)
		case err != nil || !reflect.DeepEqual(got, want):
			t.Fatalf("read %+v, %v; want %+v", got, err, want)
		}
	}
	if parts > keys/5+10 {
		t.Errorf("they take %d parts", parts)
	}
}

// listAtClosed reads a list at a closed revision in pages. Other nodes serve some of them, and
// some tries time out, after which another client may count the same keys the other way round.
func (l *leader) listAtClosed(at kv.Revision) {
	req := kv.RangeRequest{Range: l.gen.keys(), Revision: at, WantCount: true}
	for more := true; more; {
		req.Limit = 1 + l.gen.IntN(2)
		for range l.gen.IntN(2) * 3 {
			try := req
			try.Reverse, try.CountOnly = l.gen.oneIn(4), l.gen.oneIn(4)
			l.tryAtClosed(&try, 1+l.gen.IntN(6))
		}
		page := read(l.model.states[at], &req)
		if more = page.More; more {
			req.Start = kv.PointRange(page.KVs[len(page.KVs)-1].Key).End
		}
	}
}

// tryAtClosed reads some parts of a request, and checks the response if there is one by then.
func (l *leader) tryAtClosed(req *kv.RangeRequest, parts int) {
	v := l.view()
	v.Overlay, v.Closed, v.Progress = nil, l.current, &Progress{}
	for range parts {
		l.countBlocks()
		v.Progress.NextPart(1 + l.gen.IntN(3))
		got, err := v.Range(*req)
		if errors.Is(err, ErrUnfinished) {
			continue
		}
		want := read(l.model.states[req.Revision], req)
		want.Revision = l.current
		if err != nil || !reflect.DeepEqual(normalRange(&got), normalRange(&want)) {
			l.t.Fatalf("%s: %v\ngot  %s\nwant %s", show(req), err, show(got), show(want))
		}
		return
	}
}

func TestLongKeysAreCountedByShortBorders(t *testing.T) {
	e, long := memory.New(), strings.Repeat("x", 2*borderBytes)
	keys := []string{"a" + long, "b", "b" + long, "b" + long + "y", "c" + long, "d" + long}
	b := e.NewBatch()
	for i, key := range keys {
		w := Write{Key: []byte(key), Create: kv.Revision(i + 2), Version: 1}
		if err := Apply(b, nil, 1, w.Create, []Write{w}); err != nil {
			t.Fatal(err)
		}
	}
	d := startedAt(10)
	err := b.Commit()
	if err == nil {
		_, err = countBlocks(e, d.counts, newest, 1000)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, key := range keys {
		req := kv.RangeRequest{Range: kv.Range{Start: []byte(key)}, CountOnly: true}
		got, err := View{Reader: e, Derived: d, Current: 10}.Range(req)
		if err != nil || got.Count != int64(len(keys)-i) {
			t.Errorf("from key %d on it counts %d, %v", i, got.Count, err)
		}
	}
	within, _, _ := d.counts.Count(kv.Range{Start: []byte("c")}, 10)
	if len(within.Start) != borderBytes {
		t.Errorf("a border has %d bytes", len(within.Start))
	}
}
