package lifecycle

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Election chooses the data with which the members of a stopped etcd go on. A process runs it
// before its Machine. It is a Raft election with one term, in which restoring is the vote:
//
//  1. The members tell each other how far their logs go. The newest says who the voters are.
//  2. Each voter applies the newest log to its own database, and they compare the results. The
//     newest that passes is the source: see comparison. It restores its result, and then answers
//     with a Takeover.
//  3. Each other voter restores the source's data, unless its own is newer or has changed.
//  4. They found the cluster as any restored nodes do, which takes a majority. So there is only one
//     cluster, and it has every entry that etcd has committed (Raft, section 5.4.1).
type Election struct {
	Own EtcdState
	// Forced is true if the operator has chosen this member, by --force-new-cluster.
	Forced bool
	// answering members have been answering since an instant.
	answering int
	since     wire.Instant
	// caller is the newest member that has asked this one.
	caller EtcdMember
}

const (
	// absenceGrace is how long a majority waits for the other voters to answer, and catchUpGrace
	// for them to fetch the newest log.
	absenceGrace = 10 * time.Second
	catchUpGrace = 3 * absenceGrace
)

// ElectionStep is the result of a round. It has one of Takeover, Waiting and Stop.
type ElectionStep struct {
	// Ask has the addresses for the next round.
	Ask []string
	// CatchUp may come with Waiting. Apply that member's log, and update Own.Data.
	CatchUp *EtcdMember
	// Takeover is to be prepared. Commit to it only if another round Confirms it.
	Takeover *Takeover
	// From is the address that has answered with Takeover, "" if this member is the source.
	From    string
	Waiting string
	Stop    error
}

// Confirms reports whether a step has the same data and members as an earlier one. Preparing takes
// time, in which a member with newer data may start.
func (s ElectionStep) Confirms(prepared ElectionStep) bool {
	return prepared.From != "" || s.Takeover != nil && s.From == "" &&
		slices.Equal(s.Takeover.Members, prepared.Takeover.Members)
}

// NoteCaller records who has asked this member. It may have joined after the end of this member's
// log. Nothing proves that, so it changes only the advice to the operator.
func (e *Election) NoteCaller(s *EtcdState) {
	isNewest := s.Self.ID == e.caller.ID || s.Self.isNewer(e.caller)
	if isNewest && e.Own.isFellow(s) {
		e.caller = s.Self
	}
}

// Next returns the next step. answers are those of the last round, by address.
func (e *Election) Next(now wire.Instant, answers map[string]EtcdAnswer) ElectionStep {
	own := &e.Own
	newest, answered := own, map[EtcdID]*EtcdState{own.Self.ID: own}
	var step ElectionStep
	for _, address := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[address]; {
		case a.State != nil && own.isFellow(a.State):
			if answered[a.State.Self.ID] = a.State; a.State.Self.isNewer(newest.Self) {
				newest = a.State
			}
		case a.Takeover != nil && a.Takeover.Cluster == own.Cluster && step.Takeover == nil:
			step = e.follow(address, a)
			step.Ask = e.addresses(a.Takeover.Members)
		}
	}
	if step.Ask != nil || len(answered) != e.answering {
		e.answering, e.since = len(answered), now
	}
	if step.Ask != nil {
		return step
	}
	t := &Takeover{Cluster: own.Cluster, Source: own.Self.ID, Members: slices.Clone(newest.Members)}
	missing, c := t.complete(answered), e.newComparison(t.Members, answered)
	var newestVoter EtcdMember
	if len(c.present) > 0 {
		newestVoter = c.present[0].Self
	}
	suffices := len(c.present) > len(missing) && time.Duration(now-e.since) >= absenceGrace &&
		newestVoter.Position.compare(newest.Self.Position) == 0 && e.areDown(missing, answers)
	switch {
	case len(missing) > 0 && !suffices:
		step.Waiting = explainMissing(missing, answers, e.adviseForce(newestVoter))
	case len(c.present) == 0:
		step.Waiting = "a list of members: etcd had only just joined. Empty the directory"
	default:
		step = e.decide(now, t, c)
		step.CatchUp = e.logToApply(t, c)
	}
	step.Ask = e.addresses(t.Members)
	return step
}

// logToApply returns the newest voter, if this one has yet to catch up with it.
func (e *Election) logToApply(t *Takeover, c comparison) *EtcdMember {
	newest := c.present[0]
	if !slices.Contains(c.present, &e.Own) || !e.Own.mustCatchUp(newest) ||
		newest.Data.isReading() {
		return nil
	}
	listed, _ := t.Member(newest.Self.ID) // it has the address at which the member has answered
	return &listed
}

// decide is the step of a member that has all answers. After a refusal it goes on answering, so
// that the others can say why too.
func (e *Election) decide(now wire.Instant, t *Takeover, c comparison) ElectionStep {
	isPatient := time.Duration(now-e.since) < catchUpGrace || e.Own.mustCatchUp(c.present[0])
	if late := c.late(isPatient); late != nil {
		return ElectionStep{Waiting: fmt.Sprintf("%v to read its data", late.Self)}
	}
	switch source, refusal := c.choose(); {
	case source == nil && len(t.Members) == 1:
		return ElectionStep{Stop: errors.New(refusal)}
	case source == nil:
		return ElectionStep{Waiting: "an operator: " + refusal + ". etcd's files are unchanged"}
	case source != &e.Own:
		return ElectionStep{Waiting: fmt.Sprintf("%v, which has the newest data", source.Self)}
	}
	t.Compared, t.Findings = true, c.findings(&e.Own)
	t.demoteUnstarted()
	return ElectionStep{Takeover: t}
}

// follow is the step of a member that has heard of a source's decision.
func (e *Election) follow(address string, a EtcdAnswer) ElectionStep {
	at := e.Own.Self.Position
	source, _ := a.Takeover.Member(a.Takeover.Source)
	switch self, listed := a.Takeover.Member(e.Own.Self.ID); {
	case !listed && a.Founded:
		return ElectionStep{Stop: kv.Because(ErrRemoved, "the cluster at %s has taken over etcd's "+
			"data, in which this is no member. Add it, and start it with an empty directory",
			address)}
	case self.Learner && !a.LearnersAdded:
		return ElectionStep{Waiting: "the voters to serve: this member is a learner"}
	case self.Position != EtcdPosition{} && self.Position != at:
		return ElectionStep{Waiting: fmt.Sprintf("the node at %s, whose data is from before this "+
			"directory changed. Stop it, and restore it too, or put etcd's files back", address)}
	case !a.Founded && (!listed || at.compare(source.Position) > 0):
		return ElectionStep{Waiting: fmt.Sprintf("a majority to accept the data of %v", source)}
	case !a.Founded && !a.Takeover.Compared:
		return ElectionStep{Waiting: "an operator: " + explainUncompared(source)}
	}
	return ElectionStep{Takeover: a.Takeover, From: address}
}

// addresses returns those of some members, and of the ones that this member knows.
func (e *Election) addresses(members []EtcdMember) (list []string) {
	for _, m := range slices.Concat(members, e.Own.Members) {
		if m.ID != e.Own.Self.ID && !slices.Contains(list, m.Peer) {
			list = append(list, m.Peer)
		}
	}
	return list
}

// complete adds what the voters have told of themselves, and returns those that have not answered.
func (t *Takeover) complete(answered map[EtcdID]*EtcdState) (missing []EtcdMember) {
	for i := range t.Members {
		m := &t.Members[i]
		switch told, ok := answered[m.ID]; {
		case m.Learner:
		case !ok:
			missing = append(missing, *m)
		default:
			m.Name, m.Position = told.Self.Name, told.Self.Position
		}
	}
	return missing
}

// areDown reports whether the cluster can be founded without some voters. One that still runs etcd
// would go on serving old data. One may be demoted: with more, majorities would no longer overlap.
// A restore is meant to replace a cluster of Miruvor: see checkRestore.
func (e *Election) areDown(voters []EtcdMember, answers map[string]EtcdAnswer) bool {
	unstarted := 0
	for _, m := range voters {
		a := answers[m.Peer]
		isReplaced := a.Founded && e.Own.isRestored()
		if a.Err == nil && !isReplaced || a.RunsEtcd {
			return false
		}
		if m.Name == "" {
			unstarted++
		}
	}
	return unstarted <= 1
}

// demoteUnstarted makes a learner of a voter that was added and never started. It has no name, and
// so can't be a founder.
func (t *Takeover) demoteUnstarted() {
	for i, m := range t.Members {
		t.Members[i].Learner = m.Learner || m.Name == ""
	}
}

func explainMissing(missing []EtcdMember, answers map[string]EtcdAnswer, advice string) string {
	var reasons []string
	for _, m := range missing {
		reason := "it has not answered"
		switch a := answers[m.Peer]; {
		case a.RunsEtcd:
			return fmt.Sprintf("%v: %v. etcd's files here are unchanged", m, a.Err)
		case a.FailsTLS:
			return fmt.Sprintf("%v, which runs, but TLS with it fails (%v). Give each member a "+
				"peer certificate for its host, from a CA that all trust. Unlike in etcd, these "+
				"count at http URLs too; to let anybody in there, run all members with "+
				"MIRUVOR_ALLOW_PLAINTEXT=true", m, a.Err)
		case a.Err != nil:
			reason = a.Err.Error()
		case a.State != nil, a.Takeover != nil:
			return fmt.Sprintf("%v, which has the data of another member or cluster, or only one "+
				"of the two was restored. Restore all members with the same --initial-cluster and "+
				"--initial-cluster-token, each with its --name, or stop the one with the wrong "+
				"data", m)
		case a.Founded:
			return fmt.Sprintf("%v, which runs in a cluster of Miruvor. To join that, move this "+
				"member's data directory away. To go on with etcd's data, stop that node", m)
		}
		reasons = append(reasons, fmt.Sprintf("%v (%s)", m, reason))
	}
	return strings.Join(reasons, ", ") + advice
}

// adviseForce says how to go on without a majority. newest is zero if no voter has answered.
func (e *Election) adviseForce(newest EtcdMember) string {
	const advice = ". If too many are lost for good, stop all members, start the newest with " +
		"--force-new-cluster, and add the others again. "
	switch {
	case e.caller.Position.compare(newest.Position) > 0:
		return advice + fmt.Sprintf("Of those that answer or have asked here, the newest is %v. "+
			"Any other may lack acknowledged writes", e.caller)
	case newest.ID != 0:
		return advice + fmt.Sprintf("Of those that answer, the newest is %v", newest)
	}
	return ""
}
