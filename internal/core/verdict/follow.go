package verdict

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// MergeFollow merges what two nodes know of following. Only one of them copies, and any may have a
// problem with the source.
func MergeFollow(a, b *kv.FollowStatus) *kv.FollowStatus {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	m := *a
	if len(b.Strays) > len(a.Strays) {
		m.Strays = b.Strays
	}
	m.Revision = max(a.Revision, b.Revision)
	m.SourceRevision = max(a.SourceRevision, b.SourceRevision)
	m.CopiedBytes, m.TotalBytes = max(a.CopiedBytes, b.CopiedBytes), max(a.TotalBytes, b.TotalBytes)
	m.LagSeconds, m.Problem = max(a.LagSeconds, b.LagSeconds), cmp.Or(a.Problem, b.Problem)
	m.Kept = slices.Concat(a.Kept, b.Kept)
	m.SourceRenewals = max(a.SourceRenewals, b.SourceRenewals)
	if a.State == b.State && (a.Verdict == nil || b.Verdict != nil && a.Verdict.Promotable) {
		m.Verdict = b.Verdict
	}
	if a.SourceFence == "" || b.SourceFence == kv.SourceWritable {
		m.SourceFence = b.SourceFence
	}
	return &m
}

// findFollow reports a cluster that is fenced, or is a standby that does not keep up.
func (v *Verdict) findFollow() {
	f := v.Follow
	if f == nil {
		return
	}
	if f.State == kv.Fenced {
		if f.Problem != "" { // it has --follow already
			v.report(FollowInterrupted, 0,
				"the cluster is fenced, and does not follow: %s", f.Problem)
			return
		}
		v.report(Fenced, 0, "the cluster is fenced: a follower of it was promoted")
		v.advise("Point clients to that cluster. To make this one its standby, start it with " +
			"--follow.")
	}
	for _, stray := range f.Strays {
		v.report(SourceStray, 0, "an endpoint of the source is not used: %s", stray)
	}
	if len(f.Strays) > 0 && f.Problem == "" { // the problem has the advice for a whole source
		v.advise("Repair that member of the source, or remove it from --follow.")
	}
	if f.Problem != "" && f.State == kv.Primary {
		v.report(FollowInterrupted, 0, "%s", f.Problem)
	} else if f.Problem != "" {
		v.report(FollowInterrupted, 0, "following is interrupted: %s", f.Problem)
		v.advise("Check the source, and --follow on every node. If the source is lost, see " +
			"miruvor promote --help.")
	}
	v.findPromotion(f)
}

// findPromotion reports what prevents a standby's promotion, and an old source that is in use.
func (v *Verdict) findPromotion(f *kv.FollowStatus) {
	if o := f.Verdict; o != nil && !o.Promotable && f.Problem == "" && f.State != kv.Copying {
		v.report(NotPromotable, 0,
			"the cluster can't be promoted: %s", strings.Join(o.Obstacles, "; "))
	}
	switch {
	case f.SourceFence == kv.SourceWritable:
		v.report(SourceInUse, 0, "the old source takes writes again, and so does this cluster")
		v.advise("Stop it, or run miruvor promote --fence. If its clients are to stay there, " +
			"stop this cluster instead.")
	case f.SourceFence == kv.SourceDenied:
		v.report(SourceInUse, 0, "the old source runs and may take writes, but refuses the "+
			"credentials")
		v.advise("Stop it, or give this cluster a --follow-user whom it accepts.")
	case f.SourceRenewals > 0:
		v.report(SourceInUse, 0,
			"clients still renew leases at the old source, so a lock can have two holders")
		v.advise("Stop the old source, and point its clients here.")
	case f.SourceFence == kv.SourceUnknown && f.State == kv.Primary:
		v.notice(SourceUnknown, 0, "the old source may take writes")
		v.advise("Once it is stopped for good, run miruvor promote --source-gone")
	}
}

// mergeStandbys keeps the last poll of each standby.
func mergeStandbys(a, b []kv.Standby) []kv.Standby {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b kv.Standby) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.AgeSeconds, b.AgeSeconds))
	})
	return slices.CompactFunc(all, func(a, b kv.Standby) bool { return a.Cluster == b.Cluster })
}
