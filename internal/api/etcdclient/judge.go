package etcdclient

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// judge decides which endpoints lead to the source. It does no I/O.
type judge struct {
	// suspects were strays when they last answered. What has shown that may be down by now.
	suspects []bool
	// hadPeers means that the source had several members when it last answered.
	hadPeers bool
}

// ruling is the outcome of a survey.
type ruling struct {
	// strays says for each endpoint why it is not the source. It is empty for those that are, or
	// have not answered.
	strays []string
	// replacement is where most endpoints lead, if none leads to the source.
	replacement follow.Head
}

// probes has one element for each endpoint.
type probes []*probe

func (all probes) where(holds func(*probe) bool) probes {
	return slices.DeleteFunc(slices.Clone(all), func(p *probe) bool { return !holds(p) })
}

func (all probes) of(c kv.ClusterID) probes {
	return all.where(func(p *probe) bool { return p.Cluster == c })
}

// decide judges a survey. source is 0 for a follower that has none yet.
func (j *judge) decide(source kv.ClusterID, all probes) ruling {
	voters := len(all.where(func(p *probe) bool { return p.loop == "" }))
	sound := all.where(func(p *probe) bool { return p.err == nil && j.defect(p, all) == "" })
	most, known := sound.majority(voters), source != 0
	if !known {
		source, known = sound.first(voters)
	}
	fitting := sound.of(source).where(func(p *probe) bool { return known && p.conflict == "" })
	isUnsuspected := func(p *probe) bool { return !j.suspects[slices.Index(all, p)] }
	trusted := verdict.IsMajority(len(fitting), voters) ||
		slices.ContainsFunc(fitting, isUnsuspected)
	v := ruling{strays: make([]string, len(all))}
	for i, p := range all {
		switch {
		case p.err != nil:
			continue
		case !slices.Contains(sound, p):
			v.strays[i] = j.defect(p, all)
		case !known:
			v.strays[i] = fmt.Sprintf("leads to cluster %v, and too few others do", p.Cluster)
			continue
		case p.Cluster != source:
			v.strays[i] = fmt.Sprintf("leads to cluster %v, not to %v", p.Cluster, source)
		case p.conflict != "":
			v.strays[i] = p.conflict
		case !trusted:
			v.strays[i] = "has led to another cluster, and too few others agree with it now"
		}
		j.suspects[i] = v.strays[i] != ""
	}
	if trusted {
		j.hadPeers = slices.ContainsFunc(fitting, func(p *probe) bool { return len(p.members) > 1 })
	} else if most != nil {
		v.replacement = follow.Head{Cluster: most.Cluster, Revision: most.Revision, Replaced: true}
	}
	return v
}

// defect says why an endpoint is neither the source nor its replacement, whatever its ID and keys.
// etcd's --force-new-cluster keeps both.
func (j *judge) defect(p *probe, all probes) string {
	outvotes := func(o *probe) bool {
		return o.err == nil && o.conflict == "" && len(o.members) >= len(p.members) &&
			!slices.Contains(p.members, o.node)
	}
	switch {
	case len(p.members) == 1 && j.hadPeers && !p.continues:
		return fmt.Sprintf("is alone in cluster %v, but the source had several members",
			p.Cluster)
	case len(p.members) > 0 && slices.ContainsFunc(all.of(p.Cluster), outvotes):
		return "has the cluster ID of other endpoints, but not their members"
	}
	return p.loop
}

// majority returns a probe of the cluster to which most voters lead, or nil.
func (all probes) majority(voters int) *probe {
	for _, p := range all {
		if verdict.IsMajority(len(all.of(p.Cluster)), voters) {
			return p
		}
	}
	return nil
}

// first chooses the source of a new follower. Without a majority, all that answer must agree, and
// have enough members to account for half of the endpoints.
func (all probes) first(voters int) (_ kv.ClusterID, found bool) {
	if p := all.majority(voters); p != nil {
		return p.Cluster, true
	}
	if len(all) == 0 {
		return 0, false
	}
	p := all[0]
	return p.Cluster, len(all.of(p.Cluster)) == len(all) &&
		(p.members == nil || !verdict.IsMajority(voters-len(p.members), voters))
}
