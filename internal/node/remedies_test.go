package node

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

type kinds = []kv.FindingKind

// drill causes findings in a cluster of three nodes, and then does what their remedies say.
type drill struct {
	name           string
	kinds          kinds
	strike, remedy func(*patient)
}

var (
	hangs    = faultfs.Fault{Ops: faultfs.Write | faultfs.Sync, Delay: time.Hour}
	disowned = faultfs.Fault{Ops: faultfs.Create, Errno: syscall.EACCES}
	noInodes = faultfs.Fault{Ops: faultfs.Create, Errno: syscall.ENOSPC}
	rots     = faultfs.Fault{Ops: faultfs.Read, Files: datadir.DescriptionFile, To: 1, Flip: 1}
)

// drills run on real nodes. Those that replace a node do so while its fault lasts.
var drills = []drill{
	{
		"no majority agrees",
		kinds{health.ReplicasDisagree, verdict.Corrupt},
		(*patient).differWithoutThird, func(p *patient) { p.start(2) },
	},
	{"hung disk mended", kinds{health.DiskHung}, inject(hangs, 2), (*patient).mend},
	{"hung disk replaced", kinds{health.DiskHung}, inject(hangs, 2), (*patient).replaceThird},
	{"two hung disks", kinds{verdict.ShardStalled}, inject(hangs, 1, 2), (*patient).mend},
	{"disowned mended", kinds{health.DiskUnwritable}, inject(disowned, 2), (*patient).mend},
	{"no inodes", kinds{health.DiskUnwritable}, inject(noInodes, 2), (*patient).mend},
	{"damage rebuilt", kinds{health.FileDamaged}, inject(rots, 2), (*patient).rebuildThird},
	{"stuck replaced", kinds{health.WorkerStuck}, (*patient).blockThird, (*patient).replaceThird},
	{"nearly full", kinds{verdict.DiskNearlyFull}, leave(400*mib, 2), (*patient).mend},
	{"full replaced", kinds{health.DiskFull}, leave(100*mib, 2), (*patient).replaceThird},
	{"two full", kinds{health.DiskFull, verdict.NoSpace}, leave(100*mib, 1, 2), (*patient).mend},
	{
		"down replaced",
		kinds{health.NodeDown, verdict.ShardAtRisk},
		func(p *patient) { p.stop(2) }, (*patient).replaceThird,
	},
	{
		"two down",
		kinds{verdict.ShardDown, verdict.NodeWaiting},
		func(p *patient) { p.stop(1); p.stop(2) },
		func(p *patient) { p.start(1); p.start(2) },
	},
	{
		"drained",
		kinds{verdict.CopiesMissing},
		func(p *patient) { p.drainThird(true) }, func(p *patient) { p.drainThird(false) },
	},
	{
		"drain waits",
		kinds{verdict.NodeDraining},
		func(p *patient) { p.holdCopies(); p.begin(func() { p.drainThird(true) }) },
		(*patient).mend,
	},
	{
		"removal waits",
		kinds{verdict.NodeLeaving},
		func(p *patient) { p.holdCopies(); p.begin(func() { p.remove(3) }) },
		(*patient).mend,
	},
	{
		"two nodes",
		kinds{verdict.TwoNodes},
		func(p *patient) { p.remove(3) }, func(p *patient) { p.start(p.plan("n4")) },
	},
	{
		"added and removed",
		kinds{verdict.NodeNotStarted},
		func(p *patient) { p.add((*Node).AddNode) }, func(p *patient) { p.remove(4) },
	},
	{
		"learner",
		kinds{verdict.NodeLearner},
		func(p *patient) { p.start(p.add((*Node).AddLearner)) },
		(*patient).promoteFourth,
	},
	{"disk error", kinds{health.NodeFailed}, (*patient).failThird, (*patient).restartThird},
	{"no answer", kinds{verdict.NodeUnreachable}, (*patient).muteThird, (*patient).restartThird},
	{"behind", kinds{verdict.NodeBehind}, (*patient).leaveThirdBehind, (*patient).mend},
	{"over its quota", kinds{verdict.NoSpace}, (*patient).exceedQuota, (*patient).replaceThird},
	{"near its quota", kinds{verdict.QuotaNear}, (*patient).nearQuota, (*patient).restartThird},
	{
		"joins without a majority",
		kinds{verdict.NodeJoining},
		func(p *patient) { p.stop(1); p.setAside(2); p.start(2) }, func(p *patient) { p.start(1) },
	},
	{
		"no room in another zone",
		kinds{verdict.ZoneAtRisk},
		func(p *patient) { p.moveThirdTo("n1"); p.holdCopiesForRoom() }, (*patient).mend,
	},
	{
		"two zones",
		kinds{verdict.ZonesUneven},
		func(p *patient) { p.moveThirdTo("n1") }, func(p *patient) { p.moveThirdTo("n3") },
	},
}

// elsewhere names the test of each remedy that needs more than a drill has: a network with faults,
// virtual time, tenants, backups or another cluster. Its folder is relative to this one. The test
// sees the finding, follows the remedy, and sees the finding end.
var elsewhere = map[kv.FindingKind]string{
	health.NodeSilent:     inSimulator,
	health.NodeCutOff:     scenarios + "TestRemediesEndFindings",
	health.NodeRestarting: inSimulator,
	health.NodeStarved:    inSimulator,
	health.DiskSlow:       inSimulator,
	health.LinkMTU:        inSimulator,
	health.LinkBroken:     inSimulator,
	health.LinkUnstable:   inSimulator,
	health.LinkSlow:       inSimulator,
	health.ClockWrong:     inSimulator,
	health.ReplicaLags:    scenarios + "TestLaggingReplicaDoesNotCount",
	health.ReplicaDiffers: scenarios + "TestQuarantineOutlastsRestart",
	health.ClocksDiffer:   ". TestNoTimesWhileClocksDiffer",
	health.HistoriesMixed: scenarios + "TestMapOfAnotherHistoryIsNamed",
	health.BackupStuck:    backups + "TestJobPassesOn",
	health.BackupFailing:  backups + "TestJobPassesOn",
	health.ShardSaturated: "../core/placement " +
		"TestSaturatedShardSpreads",
	health.ComparisonOverdue: scenarios + "TestReplicaThatTakesNoPartIsOverdue",
	health.LinkSaturated: "../core/health " +
		"TestLinkIsSaturatedIfAllItsPacketsWait",
	verdict.MergeOpen:          ". TestOpenMergeEndsWithEitherRemedy",
	verdict.NodeLost:           ". TestRecoverShards",
	verdict.NodeRelays:         ". TestRelayingEndsWithTheCut",
	verdict.NoRoomForCopy:      ". TestNodeWithoutRoomStopsNoPuts",
	verdict.BackupLate:         backups + "TestAFolderThatIsNotMounted",
	verdict.BackupInFuture:     backups + "TestStatusTellsOfTheFuture",
	verdict.TenantFull:         ". TestTenantQuota",
	verdict.TenantLost:         ". TestRecoverWithoutAllTenants",
	verdict.TenantJobFailed:    servers + "TestClaimWaitsForAnImport",
	verdict.Fenced:             servers + "TestSwitchAndBack",
	verdict.FollowInterrupted:  servers + "TestStandbyReadsItsUserAgain",
	verdict.NotPromotable:      servers + "TestStrayStopsPromotion",
	verdict.SourceStray:        servers + "TestStrayStopsPromotion",
	verdict.SourceInUse:        servers + "TestBumpedOldSourceIsFencedOnRequest",
	verdict.SourceUnknown:      servers + "TestVerdictTurnsBad",
	verdict.CertificateDue:     servers + "TestNewCertificateEndsItsFindings",
	verdict.CertificateExpired: servers + "TestNewCertificateEndsItsFindings",
}

const (
	backups   = "../backup/archive "
	servers   = "../server "
	scenarios = "../testing/scenarios "
	// inSimulator is the table of faults that TestRemediesEndFindings runs there.
	inSimulator = scenarios + "grayFaults"
)

// A new kind of finding needs a test of its remedy, and a row in the reference.
func TestEachFindingHasATestedRemedy(t *testing.T) {
	reference, err := os.ReadFile("../../docs/reference/health.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range slices.Concat(health.Kinds(), verdict.Kinds()) {
		isDrilled := slices.ContainsFunc(drills, func(d drill) bool {
			return slices.Contains(d.kinds, kind)
		})
		if !isDrilled && !mentions(elsewhere[kind], kind) {
			t.Errorf("no test follows the remedy of %s: %q", kind, elsewhere[kind])
		}
		if !strings.Contains(string(reference), "`"+string(kind)+"`") {
			t.Errorf("docs/reference/health.md lacks %s", kind)
		}
	}
}

// mentions reports whether a test has the Go name of a kind, such as verdict.NodeLost. place is the
// folder and the name of the test. Case is ignored, so the body of a test in virtual time counts.
func mentions(place string, kind kv.FindingKind) bool {
	folder, name, _ := strings.Cut(place, " ")
	declaration := regexp.MustCompile(`(?ims)^(func|var) ` + name + `\b.*?^}`)
	qualifier := `(health|verdict)\.`
	if filepath.Base(folder) == "health" { // which names its own kinds without one
		qualifier = `\b`
	}
	letters := strings.ReplaceAll(string(kind), "_", "")
	goName := regexp.MustCompile(`(?i)` + qualifier + letters + `\b`)
	files, _ := filepath.Glob(filepath.Join(folder, "*_test.go"))
	return slices.ContainsFunc(files, func(file string) bool {
		source, _ := os.ReadFile(file)
		return bytes.Contains(source, []byte(name)) &&
			slices.ContainsFunc(declaration.FindAll(source, -1), goName.Match)
	})
}

// Each remedy ends its findings, and leaves a cluster that takes writes and survives a failure.
func TestRemediesEndFindings(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	var running sync.WaitGroup // they mostly wait, so more run at once than there are CPUs
	turns := make(chan struct{}, 7)
	for _, d := range drills {
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			t.Run(d.name, d.run)
		})
	}
	running.Wait()
}

func (d drill) run(t *testing.T) {
	p := newPatient(t)
	d.strike(p)
	p.awaitVerdict("the findings", func(v *verdict.Verdict) bool {
		lacks := func(kind kv.FindingKind) bool { return !v.Has(kind) }
		hasFailed := v.Faults.HasFailed(3) || v.Has(verdict.Corrupt)
		if hasFailed && v.Survives > 0 || v.Has(verdict.ShardStalled) && v.Serves {
			t.Fatalf("serves: %v, survives %d, with %v", v.Serves, v.Survives, v.Findings)
		}
		return !slices.ContainsFunc(d.kinds, lacks)
	})
	d.remedy(p)
	p.commands.Wait()
	p.awaitVerdict("their end", func(v *verdict.Verdict) bool {
		return v.Survives == 1 && !slices.ContainsFunc(d.kinds, v.Has)
	})
	p.await("a put", func() error { return p.tryPut(0, "after") })
}
