package overview

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func (t *View) diagnosePromotion(f *kv.FollowStatus) {
	if o := f.Verdict; o != nil && !o.Promotable && f.Problem == "" && f.State != kv.Copying {
		t.report("the cluster can't be promoted: %s", strings.Join(o.Obstacles, "; "))
	}
	switch {
	case f.SourceFence == kv.SourceWritable:
		t.report("the old source takes writes again, and so does this cluster")
		t.advise("Stop it, or run miruvor promote --fence. If its clients are to stay there, " +
			"stop this cluster instead.")
	case f.SourceFence == kv.SourceDenied:
		t.report("%s", FenceText(f))
		t.advise("Stop it, or give this cluster a --follow-user whom it accepts.")
	case f.SourceRenewals > 0:
		t.report("clients still renew leases at the old source, so a lock can have two holders")
		t.advise("Stop the old source, and point its clients here.")
	case f.SourceFence == kv.SourceUnknown && f.State == kv.Primary:
		t.Warnings = append(t.Warnings, "the old source may take writes. Once it is stopped for "+
			"good, run miruvor promote --source-gone")
	}
}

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
