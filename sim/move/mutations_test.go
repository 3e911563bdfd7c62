package move

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// mutationVariable names the bug that is switched on, in a program that has them all.
const mutationVariable = "MOVE_MUTATION"

const (
	impossible = "the history is impossible"
	lost       = "stale or lost|has forked|hides|a watch of|is in . lists"
)

// mutations are deliberate bugs, with a pattern of the failure that each must cause. BUG stands for
// the condition that it is switched on.
var mutations = []struct{ name, file, old, new, want string }{
	{
		"fence-comes-after-catch-up", "follow/promote.go",
		"if err := s.getRest(ctx); err != nil {",
		"if BUG {} else if err := s.getRest(ctx); err != nil {", impossible,
	},
	{
		"oracle-ignores-fence", "core/control/revisions.go",
		"fenced := !sys.Mode().Mode.TakesWrites()",
		"fenced := !sys.Mode().Mode.TakesWrites() && !BUG", impossible,
	},
	{
		"no-fence", "follow/promote.go", "\tfencedAt = s.cfg.Runtime.Now()\n",
		"\tfencedAt = s.cfg.Runtime.Now()\nif BUG { return fencedAt, s.getRest(ctx) }\n",
		impossible + "|for the fence",
	},
	{
		"fence-stays", "follow/fence.go", "case slices.Contains(r.Lifted, f):",
		"case BUG && slices.Contains(r.Lifted, f):\ncase slices.Contains(r.Lifted, f):", "fenced",
	},
	{
		"other-fence-is-lifted", "follow/fence.go", "default:\n\t\t\terr = errOtherFence",
		"case BUG: _, _ = source.ClearAlarm(ctx, a)\ndefault: err = errOtherFence",
		"both followers|for the fence",
	},
	{
		"catch-up-ends-early", "follow/session.go", "s.position < rev; {",
		"s.position < rev && !(BUG && s.position == rev-1); {", impossible,
	},
	{
		"read-does-not-wait", "follow/route.go", "position, err := l.store.await(ctx, head)",
		"if BUG { return head, nil }\nposition, err := l.store.await(ctx, head)", impossible,
	},
	{
		"leases-are-not-mirrored", "follow/leases.go", "s.leases[id]; !known {",
		"s.leases[id]; !known && !BUG {", "the end of all leases",
	},
	{
		"whole-revision-is-not-finished", "follow/stage.go", "|| !pushed.Partial {",
		"|| !pushed.Partial || BUG {", "not whole",
	},
	{
		"disarmed-promotion-resumes", "follow/deadline.go", "case !d.isInTime():",
		"case !d.isInTime() && !BUG:", "fenced",
	},
	{
		"disarmed-fence-is-raised", "follow/observe.go", "SourceWritable && r.Forced &&",
		"SourceWritable && (r.Forced || BUG) &&", "fenced",
	},
	{
		"hosting-no-fence", "core/replica/fence.go", "from.MapVersion != 0 &&",
		"!BUG && from.MapVersion != 0 &&", lost,
	},
	{
		"hosting-fence-does-not-wait", "core/replica/fence.go", "&& f.isDrained() {",
		"&& (BUG || f.isDrained()) {", lost,
	},
	{
		"hosting-old-route-is-kept", "core/worker/reroute.go", "case len(cs.changes) == 0:",
		"case BUG || len(cs.changes) == 0:", lost,
	},
	{
		"hosting-last-leases-are-missed", "hosting/claim.go", "if c.bytes == 0 {",
		"if c.bytes == 0 || BUG && c.leases.known != nil {", "lease",
	},
	{
		"hosting-restore-undoes-limits", "core/tenancy/job.go", "d.removeShard(e.Replaces)",
		"d.removeShard(e.Replaces)\nif BUG { old = new(*old); old.Share.Watches = 0 }",
		"the limits",
	},
	{
		"hosting-recovery-keeps-stale-map", "core/recovery/resume.go", "\tvar fence uint64",
		"if BUG { return r.Map, nil, nil }\nvar fence uint64", "a change of the map",
	},
	{
		"hosting-recovery-abandons-jobs", "core/placement/tenants.go",
		"Recovered() *Tenant {", "Recovered() *Tenant { if BUG { return &t }", "is destroyed",
	},
	{
		"hosting-recovery-undoes-claim", "core/placement/tenants.go", "&& t.Replaces == 0 &&",
		"&& t.Replaces == 0 && !BUG &&", "an empty store",
	},
	{
		"hosting-recovery-takes-unfilled-shard", "core/recovery/tenants.go",
		"return isNewborn ||", "if BUG { return false }\nreturn isNewborn ||", "an empty store",
	},
	{
		"standby-replays-claim-at-once", "follow/mirror.go", "theirs.Claimed == 0 ||",
		"BUG || theirs.Claimed == 0 ||", "has lost them",
	},
	{
		"standby-saves-no-tenant", "follow/mirror.go", "entry == nil ||", "BUG || entry == nil ||",
		"the files",
	},
}

// hunters has the test for each first word of a bug's name, unless that is TestSeeds.
var hunters = map[string]string{
	"disarmed": "Fence", "hosting": "Hosting", "whole": "WholeCopy", "standby": "Standby",
}

// huntFrom has the first seeds for bugs that few seeds find.
var huntFrom = map[string]int{
	"oracle-ignores-fence": 566, "fence-stays": 32, "hosting-fence-does-not-wait": 32,
	"hosting-last-leases-are-missed": 14, "hosting-restore-undoes-limits": 8,
	"hosting-recovery-keeps-stale-map": 31, "hosting-recovery-abandons-jobs": 13,
	"hosting-recovery-undoes-claim": 13, "hosting-recovery-takes-unfilled-shard": 35,
}

// patches returns all bugs.
func patches() (list []mutant.Patch) {
	imports := map[string]bool{}
	for _, m := range mutations {
		file := "internal/" + m.file
		if !imports[file] {
			imports[file] = true
			list = append(list, mutant.Patch{File: file, Old: "import (", New: `import ("os"`})
		}
		isOn := fmt.Sprintf("(os.Getenv(%q) == %q)", mutationVariable, m.name)
		list = append(list,
			mutant.Patch{File: file, Old: m.old, New: strings.ReplaceAll(m.new, "BUG", isOn)})
	}
	return list
}

func TestMutationsApply(t *testing.T) {
	if _, err := mutant.Overlay("../..", t.TempDir(), patches()); err != nil {
		t.Error(err)
	}
}

func TestMutationsAreFound(t *testing.T) {
	suite.SkipUnlessLong(t)
	binary := filepath.Join(t.TempDir(), "move.test")
	if err := mutant.Build(patches(), "test", "-vet=off", "-c", "-o", binary, "."); err != nil {
		t.Fatal(err)
	}
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			kind, _, _ := strings.Cut(m.name, "-")
			test := cmp.Or(hunters[kind], "Seeds")
			hunt := exec.CommandContext(t.Context(), binary, "-test.run="+test, "-seeds=800",
				fmt.Sprint("-first=", max(1, huntFrom[m.name])), "-until="+m.want)
			hunt.Env = append(os.Environ(), mutationVariable+"="+m.name)
			out, _ := hunt.Output()
			found := regexp.MustCompile(`seed \d+.*(` + m.want + ")").Find(out)
			if t.Logf("%s", found); found == nil {
				t.Errorf("no seed fails with %q:\n%s", m.want, out)
			}
		})
	}
}
