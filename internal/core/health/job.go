package health

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of the job that writes backups, histories and journals.
const (
	BackupStuck   kv.FindingKind = "backup_stuck"
	BackupFailing kv.FindingKind = "backup_failing"
)

// JobStallMax is how long a job may wait without any progress.
const JobStallMax = 15 * time.Second

// Job has the facts of a job that any node can run.
type Job struct {
	// Stalled is how long it has waited for its destination without progress.
	Stalled time.Duration `json:"stalled,omitempty"`
	// Failure is the start of the last error, if it has failed twice in a row.
	Failure string `json:"failure,omitempty"`
}

// IsStuck reports whether the job should pass to another node.
func (j Job) IsStuck() bool { return j.Stalled > JobStallMax }

// MayBackUp is MayRunJobs for backups, which also need their destination and the date.
func (fs Findings) MayBackUp(node kv.NodeID) bool {
	return fs.MayRunJobs(node) && !fs.Has(node, ClockWrong) && !fs.Has(node, BackupStuck) &&
		!fs.Has(node, BackupFailing)
}

func findJobs(c *Cluster) (found Findings) {
	for r := range c.reporting {
		f := kv.Finding{
			Node: r.Node, Severity: kv.SeverityWarning,
			Remedy: "Check the mount or the bucket of backup-to from that machine, and read its " +
				"log. Another node makes the backups meanwhile, if one can.",
		}
		switch job := r.Facts.Backup; {
		case job.IsStuck():
			f.Kind = BackupStuck
			f.Cause = fmt.Sprintf("the backup hangs on %s: its destination has not answered for %v",
				r.Name, job.Stalled.Round(time.Second))
		case job.Failure != "":
			f.Kind, f.Cause = BackupFailing, "backups fail on "+r.Name+": "+job.Failure
		default:
			continue
		}
		found = append(found, f)
	}
	return found
}
