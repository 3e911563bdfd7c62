package verdict

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// findAlarms reports the alarms. One for space means that the cluster does not serve.
func (v *Verdict) findAlarms() {
	for _, a := range v.Alarms {
		name := v.NameOf(a.Node)
		if name == "default" { // also the name of a tenant
			name = "node default"
		}
		switch a.Kind {
		case kv.AlarmNoSpace:
			v.Serves = false
			if v.IsOfTenant() && v.Shards[0].NoSpace { // the warning has the remedy
				v.report(NoSpace, a.Node,
					"the tenant %q has reached its quota (alarm no_space)", v.Shards[0].Tenant)
				continue
			}
			if v.Faults.Has(a.Node, health.DiskFull) { // the finding has the remedy
				v.report(NoSpace, a.Node,
					"puts are refused, since no majority has room without %s (alarm no_space)",
					name)
				continue
			}
			remedy := "make room, then run"
			if !slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.ID == a.Node }) {
				remedy = "it was removed since, so run"
			} else if v.HasPlaces() && v.CopiesOn(a.Node) == "" {
				remedy = "it has no copies any more, so run"
			}
			v.report(NoSpace, a.Node,
				"%s had no space left, so its shards refuse puts: %s miruvor alarm disarm "+
					"(alarm no_space)", name, remedy)
		case kv.AlarmCorrupt:
			v.report(Corrupt, a.Node,
				"%s has damaged data, or had: run miruvor compare, and if that finds "+
					"nothing, miruvor alarm disarm (alarm corrupt)", name)
		}
	}
}

// shardsWithoutSpace returns the shards that wait for a replica on n, which has no space for it.
func (c *Summary) shardsWithoutSpace(n *Node) (shards []kv.ShardID) {
	for _, s := range c.Shards {
		if n.Storage != nil && slices.Contains(n.Storage.NoRoomFor, s.ID) &&
			slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Node == n.ID }) {
			shards = append(shards, s.ID)
		}
	}
	return shards
}

// findDisks reports nodes that will soon refuse puts, or have no room for a copy.
func (v *Verdict) findDisks() {
	for _, n := range v.Nodes {
		s := n.Storage
		switch shardsWithoutSpace := v.shardsWithoutSpace(&n); {
		case s == nil:
		case len(shardsWithoutSpace) > 0:
			v.report(NoRoomForCopy, n.ID,
				"the disk of %s has no room for a copy of %s: %s free, of which it keeps %s",
				n.Name, v.nameShards(shardsWithoutSpace), notation.Size(s.FreeBytes),
				notation.Size(s.ReserveBytes))
			v.advise("Enlarge the disk, or run miruvor node drain. A new copy is stored beside " +
				"an old one first: if only one fits, undo the drain once the old one is gone. " +
				"The node then waits up to 5 minutes for the new one.")
		case s.FreeBytes < 2*s.ReserveBytes && !v.Faults.Has(n.ID, health.DiskFull):
			v.report(DiskNearlyFull, n.ID,
				"the disk of %s is nearly full: %s free, and it stores no puts below %s",
				n.Name, notation.Size(s.FreeBytes), notation.Size(s.ReserveBytes))
			v.advise("Delete keys and compact, or enlarge the disk.")
		case s.QuotaBytes > 0 && s.InUseBytes > s.QuotaBytes/10*9:
			v.report(QuotaNear, n.ID, "%s has stored %s, and refuses puts above its quota of %s",
				n.Name, notation.Size(s.InUseBytes), notation.Size(s.QuotaBytes))
			v.advise("Delete keys and compact, or raise the quota.")
		}
	}
}

// FormatTime formats a time as the texts of a Summary do.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// findBackups reports a last backup that is too old, or missing.
func (v *Verdict) findBackups() {
	b := v.Backups
	if b == nil || !b.Late && (b.Time != nil || b.Problem == "") {
		return
	}
	what := "there is no backup in " + b.To
	if b.Time != nil {
		what = fmt.Sprintf("the last backup is of %s", FormatTime(*b.Time))
	}
	if b.Problem != "" {
		what += ": " + b.Problem
	}
	v.report(BackupLate, 0, "%s", what)
	v.advise(fmt.Sprintf("One is due every %v; the logs of the nodes say why there is none.",
		time.Duration(b.EverySeconds)*time.Second))
}

// findFutureBackup reports a backup dated in the future, which would mask later ones.
func (v *Verdict) findFutureBackup() {
	if b := v.Backups; b != nil && b.FutureTime != nil {
		v.report(BackupInFuture, 0,
			"a backup in %s is dated in the future, %s, so it seems newer than later ones",
			b.To, FormatTime(*b.FutureTime))
		v.advise("Check the clocks of the nodes. If the date is wrong, remove the backup once " +
			"there is a newer one; miruvor backup list names it.")
	}
}
