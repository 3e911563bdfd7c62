package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// choose returns the node that should take backups, or 0. A node that is taking one keeps
// the job. Otherwise, among the ready nodes with a plan, it prefers one without a failure or a
// finding, then the one that has recorded a journal for longest, then the system shard's leader,
// then the first. If any node encrypts, those that don't are left out.
func choose(answers []kv.StatusAnswer) kv.NodeID {
	var leader kv.NodeID
	var term uint64
	var candidates []*kv.StatusAnswer
	for i := range answers {
		a := &answers[i]
		for _, shard := range a.Status.Shards {
			// Only a leader lists the replicas, but it may not know that it was deposed.
			if shard.ID == kv.SystemShard && shard.Replicas != nil && shard.Term >= term {
				leader, term = a.Node, shard.Term
			}
		}
		if b := a.Status.Backups; a.Err == nil && b != nil && (a.Status.Ready || b.Running) {
			candidates = append(candidates, a)
		}
	}
	if slices.ContainsFunc(answers, encrypts) {
		candidates = slices.DeleteFunc(candidates, func(a *kv.StatusAnswer) bool {
			return !encrypts(*a)
		})
	}
	if len(candidates) == 0 {
		return 0
	}
	found := health.Merge(answers)
	rank := func(a *kv.StatusAnswer) []int64 {
		switch b := a.Status.Backups; {
		case b.Running:
			return []int64{0}
		case b.Problem == "" && b.JournalSince != nil:
			return []int64{1, b.JournalSince.UnixMilli()}
		case b.Problem == "" && a.Node == leader:
			return []int64{2}
		case b.Problem == "":
			return []int64{3}
		case a.Node == leader:
			return []int64{4, hindrance(found, a.Node), 0}
		}
		return []int64{4, hindrance(found, a.Node), 1}
	}
	return slices.MinFunc(candidates, func(a, b *kv.StatusAnswer) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.Node, b.Node))
	}).Node
}

func encrypts(a kv.StatusAnswer) bool {
	return a.Status.Backups != nil && a.Status.Backups.Encrypted
}

// hindrance ranks what keeps a node from making backups, from 0 for nothing.
func hindrance(found health.Findings, node kv.NodeID) int64 {
	switch {
	case found.Has(node, health.BackupStuck):
		return 3
	case found.Has(node, health.BackupFailing):
		return 2
	case !found.MayBackUp(node):
		return 1
	}
	return 0
}

// yield puts this node's findings into its status, by which all nodes choose the one that backs up.
func (s *Scheduler) yield(st *kv.BackupStatus) {
	found := s.cluster.Findings()
	for i, f := range found {
		if !found[i : i+1].MayBackUp(s.self) {
			st.Problem = cmp.Or(st.Problem, f.Cause)
		}
	}
	if found.Has(s.self, health.BackupStuck) || !found.CountsForQuorum(s.self, kv.SystemShard) {
		st.Running = false
	}
}

// Job returns the facts for package health. It does not block.
func (s *Scheduler) Job() health.Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	failure := s.unwritable
	if s.failed > 1 {
		failure = cmp.Or(s.problem, failure)
	}
	return health.Job{Stalled: s.to.stalled(), Failure: fmt.Sprintf("%.200s", failure)}
}

// errProbed ends the file of a probe.
var errProbed = errors.New("the destination takes files")

// probe tries the destination after a failure, and leaves no file. The job passes to another node,
// so this one would otherwise not learn whether the fault lasts.
func (s *Scheduler) probe(ctx context.Context, owner Owner) {
	_, err := s.to.List(ctx)
	if err == nil {
		err = s.to.Create(ctx, NameOf(owner, s.now(), 0), 0, func(w io.Writer) error {
			_, err := w.Write([]byte{0})
			return cmp.Or(err, errProbed)
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !errors.Is(err, errProbed) {
		s.unwritable = err.Error()
	} else if s.unwritable != "" {
		s.unwritable, s.retry = "", time.Time{}
	}
}

// dropIfBypassed removes a backup that became visible so late that another node's history leads
// past it. No history would follow it. It then returns errOvertaken.
func (s *Scheduler) dropIfBypassed(ctx context.Context, made File) error {
	files, _ := s.list(ctx, made.Owner) // an extra backup is better than none
	i := slices.IndexFunc(files, func(f File) bool { return f.Name == made.Name })
	if i < 1 || i == len(files)-1 || files[i+1].Revision < made.Revision {
		return nil
	}
	isFollowed := func(f File) bool { return f.HasHistory || f.HasJournal }
	if isFollowed(files[i]) || !isFollowed(files[i-1]) {
		return nil
	}
	return cmp.Or(s.to.Remove(ctx, made.Name), errOvertaken)
}
