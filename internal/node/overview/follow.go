package overview

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// VerdictText says whether a follower could be promoted, and with what loss. o may be nil.
func VerdictText(o *kv.Verdict) string {
	if o == nil {
		return ""
	}
	text := "possible now"
	if !o.Promotable {
		text = "not possible (" + strings.Join(o.Obstacles, "; ") + ")"
	}
	switch {
	case !o.Forceable:
		return text + ", nor with --force"
	case o.Loss == nil:
		return text + "; what --force would lose is unknown"
	}
	text += fmt.Sprintf("; --force would lose at most the last %v",
		time.Duration(math.Ceil(o.Loss.Seconds))*time.Second)
	if o.Loss.Revisions > 0 {
		text += fmt.Sprintf(" (%d or more revisions)", o.Loss.Revisions)
	}
	return text
}

var fenceTexts = map[kv.SourceFence]string{
	kv.SourceFenced:    "the old source is fenced",
	kv.SourceWasFenced: "the old source does not answer or denies access, and was last seen fenced",
	kv.SourceUnknown:   "the old source does not answer, and may take writes",
	kv.SourceDenied:    "the old source runs and may take writes, but refuses the credentials",
	kv.SourceWritable:  "the old source takes writes again",
	kv.SourceFollows:   "the old source has become a standby",
	kv.SourceGone:      "the old source is gone, and no longer watched",
}

// FenceText says whether the source takes writes, or returns "" if nothing may have fenced it.
func FenceText(f *kv.FollowStatus) string {
	switch {
	case f.SourceFence == kv.SourceUnknown && f.State != kv.Primary:
		return "the source may be fenced"
	case f.SourceRenewals > 0:
		return fmt.Sprintf("%s, but clients renew %d of its leases", fenceTexts[f.SourceFence],
			f.SourceRenewals)
	}
	return fenceTexts[f.SourceFence]
}

// PromotionFields returns the names and texts of what a status says about a promotion.
func PromotionFields(f *kv.FollowStatus) (fields [][2]string) {
	for _, field := range [][2]string{
		{"promotion", VerdictText(f.Verdict)}, {"called off", f.CalledOff}, {"fence", FenceText(f)},
	} {
		if field[1] != "" {
			fields = append(fields, field)
		}
	}
	return fields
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

// StandbysText returns a line for each standby.
func (t *View) StandbysText() string {
	var text strings.Builder
	for _, s := range t.Standbys {
		fmt.Fprintf(&text, "standby %v at %s: ", s.Cluster, s.Address)
		switch lag := time.Duration(s.LagSeconds*1000) * time.Millisecond; {
		case s.Silent:
			fmt.Fprintf(&text, "silent for %v\n", time.Duration(s.AgeSeconds)*time.Second)
		case s.Promotable:
			fmt.Fprintf(&text, "%s, lag %v, could be promoted\n", s.State, lag)
		default:
			fmt.Fprintf(&text, "%s, can't be promoted now; see its status\n", s.State)
		}
	}
	return text.String()
}
