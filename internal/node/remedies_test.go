package node

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// drills run on real nodes in virtual time.
var drills = slices.Concat(diskDrills, downDrills, memberDrills)

// elsewhere names the test of each remedy that needs more than a drill has: a network with faults,
// tenants, scheduled backups or another cluster. Its folder is relative to this one. The test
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
		isDrilled := slices.ContainsFunc(slices.Concat(drills, hangingDrills), func(d drill) bool {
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
	for _, d := range drills {
		virtual.Run(t, d.name, d.run)
	}
}

func TestRemediesEndFindingsOfHangingNodes(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	var running sync.WaitGroup // they mostly wait, so more run at once than there are CPUs
	for _, d := range hangingDrills {
		running.Go(func() { t.Run(d.name, d.run) })
	}
	running.Wait()
}

func TestStartedNodeEndsTheFindingOfItsTenant(t *testing.T) {
	suite.SkipUnlessLong(t)
	virtual.Test(t, testStartedNodeEndsTheFindingOfItsTenant)
}

func testStartedNodeEndsTheFindingOfItsTenant(t *testing.T) {
	c := newClusterOf(t, 2, Cluster{Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitAll()
	onSecond := addTenant(t, c.nodes[0], 0)
	putInto(t, tenantOn(t, c.nodes[0], onSecond), "k", "v")
	c.stop(1)
	c.awaitVerdict("the tenant's finding", func(v *verdict.Verdict) bool {
		return slices.ContainsFunc(v.Findings, func(f kv.Finding) bool {
			return strings.HasPrefix(f.Cause, "no node that answers has a replica") &&
				strings.Contains(f.Remedy, "Start the nodes that are down")
		})
	})
	c.start(1)
	c.awaitEndOf(verdict.ShardDown)
	wantContents(t, tenantOn(t, c.nodes[0], onSecond), "r2 k=v")
}

func (d drill) run(t *testing.T) {
	p := newPatient(t)
	d.strike(p)
	saysIt := func(f kv.Finding) bool {
		return slices.Contains(d.kinds, f.Kind) && strings.Contains(f.Cause+". "+f.Remedy, d.says)
	}
	p.awaitStatus("the findings, and "+d.says, func(v *verdict.Verdict) bool {
		lacks := func(kind kv.FindingKind) bool { return !v.Has(kind) }
		hasFailed := v.Faults.HasFailed(3) && v.CopiesOn(3) != "" || v.Has(verdict.Corrupt)
		if hasFailed && v.Survives > 0 || v.Has(verdict.ShardStalled) && v.Serves {
			t.Fatalf("serves: %v, survives %d, with %v", v.Serves, v.Survives, v.Findings)
		}
		return !slices.ContainsFunc(d.kinds, lacks) && slices.ContainsFunc(v.Findings, saysIt)
	})
	d.remedy(p)
	p.commands.Wait()
	p.awaitVerdict("their end", func(v *verdict.Verdict) bool {
		return v.Survives == 1 && !slices.ContainsFunc(d.kinds, v.Has) &&
			!slices.ContainsFunc(v.Findings, verdict.IsTrouble)
	})
	awaitPut(p)
}
