package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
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

func (t *View) diagnoseFollow() {
	f := t.Follow
	if f == nil {
		return
	}
	if f.State == kv.Fenced {
		if f.Problem != "" { // it has --follow already
			t.report("the cluster is fenced, and does not follow: %s", f.Problem)
			return
		}
		t.report("the cluster is fenced: a follower of it was promoted")
		t.advise("Point clients to that cluster. To make this one its standby, start it with " +
			"--follow.")
	}
	for _, stray := range f.Strays {
		t.report("an endpoint of the source is not used: %s", stray)
	}
	if len(f.Strays) > 0 && f.Problem == "" { // the problem has the advice for a whole source
		t.advise("Repair that member of the source, or remove it from --follow.")
	}
	if f.Problem != "" && f.State == kv.Primary {
		t.report("%s", f.Problem)
	} else if f.Problem != "" {
		t.report("following is interrupted: %s", f.Problem)
		t.advise("Check the source, and --follow on every node. If the source is lost, see " +
			"miruvor promote --help.")
	}
	t.diagnosePromotion(f)
}

// FollowText returns lines about the source and saved keys, or "" if the cluster has neither.
func (t *View) FollowText() string {
	f := t.Follow
	if f == nil || len(f.Source)+len(f.Kept) == 0 {
		return ""
	}
	var lines []string
	if len(f.Source) > 0 {
		lines = append(lines, SourceText(f))
	}
	for _, field := range PromotionFields(f) {
		lines = append(lines, field[0]+": "+field[1])
	}
	if f.StartedOver != "" && len(f.Source) > 0 {
		lines = append(lines, "started over: "+f.StartedOver)
	}
	for _, file := range f.Kept {
		lines = append(lines, "earlier keys: "+file)
	}
	return strings.Join(lines, "\n") + "\n"
}

// SourceText returns a source with its progress or lag, or "" if there is none.
func SourceText(f *kv.FollowStatus) string {
	source := strings.Join(f.Source, ",")
	text := fmt.Sprintf("%s %s", f.State, source)
	switch {
	case source == "":
		return ""
	case f.State == kv.Primary && f.Revision == 0:
		text = "promoted from " + source
	case f.State == kv.Primary:
		text = fmt.Sprintf("promoted after revision %d of %s", int64(f.Revision), source)
	case f.TotalBytes > 0:
		text += fmt.Sprintf(": copied %d %% of %s", 100*f.CopiedBytes/f.TotalBytes,
			notation.Size(f.TotalBytes))
	case f.State != kv.Copying:
		lag := time.Duration(f.LagSeconds * float64(time.Second)).Round(time.Millisecond)
		text += fmt.Sprintf(": lag %v, %d revisions", lag, int64(max(f.SourceRevision-f.Revision,
			0)))
	}
	return text
}
