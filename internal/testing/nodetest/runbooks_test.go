package nodetest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// runbook is a test that runs the commands of a section of the manual, from its text.
type runbook struct {
	name, section string
	test          func(*testing.T, *section)
}

const (
	recoverSection = "recover.md: Recover from the survivors"
	restoreSection = "restore.md: Restore all nodes"
	fourShards     = "initial-shards: 4\nsplit-at: [g, m, t]"
)

var runbooks = []runbook{
	{"recover two of five amid a merge", recoverSection, recoverAmidMerge},
	{"recover three of five", recoverSection, recoverThreeOfFive},
	{"recover two of three", recoverSection, recoverTwoOfThree},
	{"recover alone", "recover.md: Make a new cluster from one node", recoverAlone},
	{"recover shards", "recover.md: Recover some shards", recoverShards},
	{"restore", restoreSection, restoreAll},
	{"restore grown", "restore.md: Restore a cluster that has grown", restoreGrown},
	{"drill", "drill.md: Run a restore drill", drill},
	{"replace disk", "replace.md: Replace a disk or a machine", replaceDisk},
	{"replace node", "replace.md: Replace a node under a new name", replaceNode},
	{"move in", "move-in.md: Move in without stopping", moveIn},
	{"way back", "standby.md: Bring the old primary back", loseAndRepairPrimary},
	{"undo", "undo.md: Undo a mistake", undoMistake},
	{"upgrade", "upgrade.md: Upgrade a cluster", upgrade},
}

func TestRunbooks(t *testing.T) {
	t.Parallel()
	for _, r := range runbooks {
		t.Run(r.name, func(t *testing.T) {
			if r.section != restoreSection { // the sample of the quick suite
				suite.SkipUnlessLong(t)
			}
			t.Parallel()
			r.follow(t)
		})
	}
}

// recoverWithout follows the five steps. The lost machines come back with new disks.
func (s *site) recoverWithout(doc *section, survivors, lost []*machine) {
	var names []string
	for _, m := range lost {
		names = append(names, m.name)
	}
	s.replaced = append(s.replaced, "n3,n4,n5", strings.Join(names, ","))
	doc.next(survivors...)
	doc.next(survivors[0])
	doc.next(survivors...)
	doc.next(survivors...)
	s.expectOneCluster(survivors...)
	doc.next(lost...)
	doc.next(lost...)
	s.expectOneCluster(s.machines...)
	s.check()
}

func recoverTwoOfThree(t *testing.T, doc *section) {
	s := newSite(t, 3)
	s.found(3, "")
	n1 := s.machines[0]
	kept := n1.put("kept", "by all")
	s.expectOneCluster(n1)
	n1.Kill()
	lost := s.machines[1].put("lost", "with n2 and n3")
	delete(s.acknowledged, "lost")
	s.lose(s.machines[1:]...)
	s.recoverWithout(doc, s.machines[:1], s.machines[1:])
	for _, m := range s.machines {
		m.run("sudo systemctl start miruvor")
	}
	s.expectOneCluster(s.machines...)
	for from, want := range map[kv.Revision]bool{kept: false, lost + 1: true} {
		stream, err := n1.client.Watch(t.Context())
		s.must(err)
		_, err = stream.Add(kv.WatchRequest{From: from})
		var first kv.WatchResponse
		if err == nil {
			first, err = stream.Next(t.Context())
		}
		if ended := errors.Is(err, kv.ErrCompacted) || first.Compacted != 0; ended != want {
			t.Errorf("a watch from %v, after the loss of %v, gets %+v: %v", from, lost, first, err)
		}
		stream.Close()
	}
}

func recoverThreeOfFive(t *testing.T, doc *section) {
	s := newSite(t, 5)
	s.found(5, "replicas: 5")
	s.lose(s.machines[2:]...)
	s.recoverWithout(doc, s.machines[:2], s.machines[2:])
}

// recoverAmidMerge loses the majority of two shards whose merge waits for the first lost node.
func recoverAmidMerge(t *testing.T, doc *section) {
	s := newSite(t, 5)
	s.found(5, fourShards)
	n1 := s.machines[0]
	s.lose(s.machines[4])
	go func() { _, _ = n1.client.MergeShard(t.Context(), []byte("t")) }()
	n1.run("miruvor shard list # until merge")
	s.lose(s.machines[3])
	s.recoverWithout(doc, s.machines[:3], s.machines[3:])
}

func recoverAlone(t *testing.T, doc *section) {
	s := newSite(t, 3)
	s.found(3, "")
	s.lose(s.machines[1:]...)
	doc.next(s.machines[0])
	doc.next(s.machines[0])
	s.expectOneCluster(s.machines[0])
	step5 := readSection(t, recoverSection)
	step5.done = 4
	step5.next(s.machines[1:]...)
	step5.next(s.machines[1:]...)
	s.expectOneCluster(s.machines...)
}

func recoverShards(t *testing.T, doc *section) {
	s := newSite(t, 3)
	s.found(3, "")
	s.lose(s.machines[1:]...)
	doc.next(s.machines[0])
	s.expectOneCluster(s.machines[0])
}

// backUp makes the manual's backup, and a write that a restore must undo.
func (s *site) backUp() {
	s.machines[0].run("miruvor backup monday.backup")
	s.machines[0].run("miruvor put after backup")
}

const existing = "join: [10.0.0.1:2380, 10.0.0.2:2380]\ninitial-cluster-state: existing"

func restoreAll(t *testing.T, doc *section) {
	s := newSite(t, 3)
	s.found(3, fourShards)
	s.backUp()
	for _, m := range s.machines {
		m.set(existing)
	}
	for range 3 {
		doc.next(s.machines...)
	}
	s.expectOneCluster(s.machines...)
}

func restoreGrown(t *testing.T, doc *section) {
	s := newSite(t, 3)
	s.found(1, "")
	for _, m := range s.machines {
		delete(m.settings, "initial-cluster")
		m.set(existing)
		m.run("sudo systemctl start miruvor")
	}
	s.expectOneCluster(s.machines...)
	s.backUp()
	readSection(t, restoreSection).next(s.machines...)
	doc.next(s.machines[0])
	doc.next(s.machines[1:]...)
	doc.next(s.machines[1:]...)
	s.expectOneCluster(s.machines...)
}

// drill has production's settings left in, and must change neither that nor its backups.
func drill(t *testing.T, doc *section) {
	s := newSite(t, 4)
	production, spare := s.machines[:3], s.machines[3]
	s.found(3, "")
	s.backUp()
	s.acknowledged["after"] = "backup"
	for _, key := range []string{"name", "initial-cluster"} {
		spare.set(key + ": " + production[0].settings[key])
	}
	spare.set(existing + "\nfollow: 10.0.0.1:2379\nbackup-to: /etc")
	doc.next(spare)
	doc.next(spare)
	if out := spare.run("miruvor get a0"); !strings.Contains(out, "n1") {
		t.Errorf("the drill has %q", out)
	}
	if out := spare.run("miruvor status"); !strings.Contains(out, "read-only") {
		t.Errorf("the status in the drill: %s", out)
	}
	out, err := spare.shell("miruvor del a0")
	if err == nil || !strings.Contains(out, "read-only") {
		t.Errorf("a delete in the drill: %s", out)
	}
	doc.next(spare)
	if out := spare.run("ls /etc"); strings.Contains(out, ".backup") {
		t.Errorf("the drill has made backups: %s", out)
	}
	s.expectOneCluster(production...)
}

// moveIn has a Miruvor in etcd's place. clients/etcd moves from a real one.
func moveIn(t *testing.T, doc *section) {
	old, s := newSite(t, 3), newSite(t, 3)
	old.found(3, "")
	s.acknowledged = old.acknowledged
	for i, m := range s.machines {
		m.set("initial-cluster: {n1: 10.0.0.1:2380, n2: 10.0.0.2:2380, n3: 10.0.0.3:2380}")
		source := fmt.Sprintf("10.1.0.%d:2379", i+1)
		s.replaced = append(s.replaced, source, old.machines[i].endpoint)
	}
	doc.next(s.machines...)
	doc.next(s.machines...)
	s.expectOneCluster(old.machines[0], s.machines[1])
	for _, want := range []string{"nobody wrote", "promoted after"} {
		if out := doc.next(s.machines[0]); !strings.Contains(out, want) {
			t.Errorf("%q is missing in: %s", want, out)
		}
	}
	old.lose(old.machines...)
	s.expectOneCluster(s.machines...)
}

// undoMistake gets a deleted key back, and keeps the good writes after that.
func undoMistake(t *testing.T, doc *section) {
	s := newSite(t, 1)
	s.found(1, "")
	n1 := s.machines[0]
	n1.put("app/1", "old")
	before := int64(n1.put("app/2", "needed"))
	n1.run("miruvor del --prefix app/")
	n1.put("app/1", "newer")
	n1.put("app/new", "order")
	s.replaced = append(s.replaced, "81234", fmt.Sprint(before+1))
	for _, named := range []string{"app/2", "changed 1 key"} {
		if out := doc.next(n1); !strings.Contains(out, named) {
			t.Errorf("step %d does not name %s: %s", doc.done, named, out)
		}
	}
	s.expectOneCluster(n1)
}

// replaceDisk replaces the disk of n1, and then the machine of n3.
func replaceDisk(t *testing.T, doc *section) {
	s := newSite(t, 4)
	s.found(3, "")
	n1, n2, n3, spare := s.machines[0], s.machines[1], s.machines[2], s.machines[3]
	s.lose(n1)
	s.expectOneCluster(n2, n3)
	doc.next(n1)
	doc.next(n1)
	s.lose(n3)
	s.expectOneCluster(n1, n2)
	spare.set("name: n3")
	doc.done = 0
	doc.next(spare)
	doc.next(spare)
	s.lose(n2)
	s.expectOneCluster(n1, spare)
}

func replaceNode(t *testing.T, doc *section) {
	s := newSite(t, 4)
	s.found(3, "")
	n1, n2, n3, n4 := s.machines[0], s.machines[1], s.machines[2], s.machines[3]
	s.lose(n3)
	clear(n4.settings)
	doc.next(n4)
	doc.next(n4)
	s.awaitReady(3) // as systemctl does
	doc.next(n1)
	s.lose(n1)
	s.expectOneCluster(n2, n4)
}

// upgrade begins with the release of -upgrade-from, or else with this program.
func upgrade(t *testing.T, doc *section) {
	s := newSite(t, 3)
	if *upgradeFrom != "" {
		old := buildRelease(t, *upgradeFrom)
		for _, m := range s.machines {
			s.install(old, m.root+"/usr/local/bin")
		}
	}
	s.found(3, fourShards)
	doc.next(s.machines[0])
	doc.next(s.machines[0])
	for _, m := range s.machines[1:] {
		s.expectOneCluster(s.machines...)
		doc.again(m)
	}
	s.expectOneCluster(s.machines...)
	s.check()
}
