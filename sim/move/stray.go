package move

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// startStray lets a member of the source come up empty and alone, with the cluster's ID. For a
// while the others are down, and clients write to it.
func (w *world) startStray(c *cluster) {
	own, stray, judge := w.primary, w.found("stray", 1, nil), etcdclient.NewJudge(3)
	for stray.tenant != own.tenant { // a tenant shows another ID than its cluster
		stray.halt()
		stray = w.found("stray", 1, nil)
	}
	stray.id = own.id
	c.useEndpoints(judge, stray, nil, nil)
	stray.putAll([]byte("bad"))
	stray.putAll([]byte("bad"))
	if c.useEndpoints(judge, stray, nil, nil); c.source != own {
		w.failf("the stray is taken for the source")
	}
	own.putAll([]byte("new"))
	c.useEndpoints(judge, stray, own, own)
	if got := c.readAll()[0].Value; string(got) != "new" {
		w.failf("the follower has %q", got)
	}
}

// useEndpoints gives the follower what the real judge makes of some endpoints, for a while. Those
// that are nil are down.
func (c *cluster) useEndpoints(judge *etcdclient.Judge, endpoints ...*cluster) {
	w, guard := c.w, c.trouble.guard
	var sample follow.Sample
	w.eventually("a sample", func() (err error) {
		sample, err = guard.Sample(w.ctx)
		return err
	})
	seen := make([]etcdclient.Sighting, len(endpoints))
	for i, to := range endpoints {
		if seen[i].Err = kv.ErrNoLeader; to != nil {
			seen[i] = to.answerProbe(uint64(i+1), &sample)
		}
	}
	strays, replacement := judge.Decide(guard.Identity().Source, seen)
	w.sayf("the strays are %q", strays)
	first := slices.IndexFunc(seen, func(s etcdclient.Sighting) bool {
		return s.Err == nil && (strays[s.Node-1] == "" || s.Cluster == replacement.Cluster)
	})
	if first < 0 {
		c.whileCut(func() {})
		return
	}
	c.whileCut(func() { c.source, c.trouble.replaced = endpoints[first], replacement.Replaced })
	w.sleep(3 * time.Second)
}

// answerProbe returns what a member says of itself. Only the primary lists other members.
func (c *cluster) answerProbe(member uint64, sample *follow.Sample) etcdclient.Sighting {
	s := etcdclient.Sighting{Node: member, Members: []uint64{member}}
	if c == c.w.primary {
		s.Members = []uint64{1, 2, 3}
	}
	c.eventually("a probe", func(p *process) error {
		read := func(req kv.RangeRequest) (kv.RangeResponse, error) { return p.Range(c.w.ctx, req) }
		head, err := read(kv.RangeRequest{CountOnly: true})
		if s.Cluster, s.Revision = p.front().Standing().Cluster, head.Revision; err == nil {
			s.Conflict, err = sample.Conflict(head.Revision, read)
		}
		return err
	})
	return s
}
