package alerttest

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

var promtool = flag.String("promtool", "", "try the alerts on real faults, with this program")

func TestEachFindingHasAnAlert(t *testing.T) {
	patterns := inRules(`miruvor_findings\{kind=~?"(.*?)"`)
	covered := regexp.MustCompile("^(" + strings.Join(patterns, "|") + ")$")
	for _, kind := range health.Kinds() {
		// MiruvorNodeDown and MiruvorNodesDisconnected tell the two causes of NodeDown apart.
		if !covered.MatchString(string(kind)) && kind != health.NodeDown &&
			kind != health.NodeFailed {
			t.Errorf("no rule has the finding %s", kind)
		}
	}
}

func TestAlertsFire(t *testing.T) {
	if *promtool == "" {
		t.Skip("tools/alerts runs it")
	}
	tried, left := new(sync.Map), len(trials)
	for name, try := range trials {
		t.Run(name, func(t *testing.T) {
			left--
			t.Parallel()
			try(trial{t, tried})
		})
	}
	t.Cleanup(func() {
		if left > 0 || t.Failed() {
			return
		}
		for _, alert := range inRules(`- alert: Miruvor(\w+)`) {
			if _, ok := tried.Load(alert); !ok {
				t.Errorf("no fault makes Miruvor%s fire", alert)
			}
		}
	})
}

var trials = map[string]func(trial){
	"outage": outage, "disk": badDisk, "link": badLink, "crashes": crashes, "full": full,
	"overload": overload, "standby": standby, "leases": stuckLeases, "data": badData,
	"certificate": oldCertificate, "audit": fullAuditDisk,
}

func outage(t trial) {
	c := t.cluster(3, "--backup-to", t.TempDir(), "--bcrypt-cost", "4")
	c.run("user", "add", "root:secret", "--role", "root")
	c.run("user", "add", "ann:secret")
	c.run("auth", "enable")
	c.run("tenant", "create", "shop", "--for", "ann", "--quota", "1MiB", "--user", "root:secret")
	stop := c.write("root:secret@", 100)
	c.isQuiet()
	stop()
	stop = c.write("ann:secret@", 100<<10)
	c.nodes[2].Kill()
	c.fires("TenantNearQuota", "TenantNoSpace", "NodeDown", "SurvivesNoFailure")
	stop()
	c.nodes[1].Kill()
	c.fires("ShardWithoutLeader", "TenantWithoutLeader")
}

// oldCertificate lets the certificate of the only node expire, and then kills that node.
func oldCertificate(t trial) {
	dir := t.TempDir()
	files := certs.Files{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key")}
	request := certs.Request{Name: "n1", Hosts: []string{"127.0.0.1"}, Lifetime: time.Second}
	must(0, certs.Make(files, nil, request))
	c := t.cluster(1, "--cert-file", files.Cert, "--key-file", files.Key)
	c.fires("CertificateDue", "CertificateExpires")
	c.nodes[0].Kill()
	c.fires("ClusterDown")
}

func fullAuditDisk(t trial) {
	c := t.cluster(1, "--audit-log", "/dev/full")
	c.write("", 100)
	c.fires("AuditLinesDropped")
}

func badDisk(t trial) {
	c := t.cluster(3)
	c.write("", 100)
	c.nodes[2].suffer(faults{SyncDelay: 300 * time.Millisecond})
	c.fires("SlowDisk")
	c.nodes[2].suffer(faults{SyncDelay: time.Hour})
	c.fires("NodeHangs", "ReplicaBehind", "SurvivesNoFailure")
}

func badLink(t trial) {
	c := t.cluster(3)
	a, b := c.nodes[0], c.nodes[1]
	a.suffer(faults{Unreachable: b.peer})
	b.suffer(faults{Unreachable: a.peer})
	b.Kill()
	b.start()
	c.nodes[2].suffer(faults{DateAhead: time.Minute})
	c.fires("NodesDisconnected", "BadLink", "WrongClock")
}

// crashes keeps killing one of two nodes, which costs an election each time.
func crashes(t trial) {
	c := t.cluster(2)
	t.repeat(scrapePause/2, func() {
		if slices.ContainsFunc(c.nodes, (*member).leads) {
			c.nodes[1].Kill()
			for c.nodes[0].leads() {
				<-time.After(200 * time.Millisecond)
			}
			c.nodes[1].start()
		}
	})
	c.fires("ManyElections", "NodeUnstable")
}

func full(t trial) {
	mount := t.TempDir()
	c := t.cluster(1, "--quota-backend-bytes", "1MiB", "--backup-to", mount, "--backup-every", "1s")
	t.await(func() error { return os.RemoveAll(mount) })
	c.write("", 512<<10)
	c.fires("DiskFillsUp", "NoSpace", "BackupFails", "BackupMissing")
}

func overload(t trial) {
	c := t.cluster(1, "--request-timeout", "2s")
	c.nodes[0].suffer(faults{SyncDelay: 3 * time.Second})
	for range 48 {
		c.write("", 1<<20)
	}
	c.fires("Overloaded")
}

// standby loses a primary, which returns after two promotions.
func standby(t trial) {
	a := t.cluster(1)
	a.run("put", "key", "value")
	b := t.cluster(1, "--follow", "http://"+a.nodes[0].client)
	b.isQuiet()
	a.nodes[0].Kill()
	b.fires("FollowerLags", "StandbyNotPromotable")
	b.run("promote", "--force")
	followB := []string{"--follow", "http://" + b.nodes[0].client}
	c := t.cluster(1, followB...)
	c.run("promote")
	a.nodes[0].flags = append(a.nodes[0].flags, followB...)
	a.nodes[0].start()
	a.fires("TwoPrimaries")
	b.run("alarm", "disarm")
	c.fires("OldSourceInUse")
}

// stuckLeases loses the only replica of a shard with a key of a lease.
func stuckLeases(t trial) {
	c := t.cluster(2, "--replicas", "1", "--initial-shards", "2", "--split-at", "m")
	c.run("lease", "grant", "3m", "--id", "7")
	c.run("put", "a", "value", "--lease", "7")
	c.run("put", "z", "value", "--lease", "7")
	if !c.nodes[0].leads() {
		slices.Reverse(c.nodes)
	}
	c.nodes[1].Kill()
	c.hurry(c.nodes[0], 4*time.Minute)
	c.fires("LeasesNotRevoked")
}

// hurry lets time pass quickly for a node.
func (c *cluster) hurry(n *member, d time.Duration) {
	for n.faults.Skipped < d {
		n.suffer(faults{Skipped: n.faults.Skipped + time.Minute})
		<-time.After(200 * time.Millisecond)
	}
}

func badData(t trial) {
	c := t.cluster(3, "--compare-interval", "3s")
	c.run("put", "key", "value")
	changed, rotten := c.nodes[2], c.nodes[1]
	c.run("compare") // so that all have the key
	must(0, changed.Stop(patience))
	changeValue(filepath.Join(changed.dir, datadir.EngineDir), "key")
	changed.start()
	c.fires("ReplicasDiffer")

	must(0, rotten.Stop(patience)) // it writes a table
	rotten.start()
	c.awaitReady()
	c.run("compare") // from now on it reads its cache
	tables := filepath.Join(rotten.dir, datadir.EngineDir, "*.sst")
	for _, path := range must(filepath.Glob(tables)) {
		file := must(os.OpenFile(path, os.O_WRONLY, 0))
		must(file.WriteString("rot"))
		must(0, file.Close())
	}
	c.fires("DamagedData")

	changed.Kill()
	rotten.Kill()
	c.hurry(c.nodes[0], 15*time.Minute)
	c.fires("ComparisonOverdue")
}

// changeValue flips a bit of a value in the engine of a stopped node.
func changeValue(dir, key string) {
	e := must(storage.Open(storage.Pebble, dir, engine.Options{}))
	span := keyspace.VersionSpan(kv.PointRange([]byte(key)))
	versions, batch := must(e.NewIter(span.Start, span.End)), e.NewBatch()
	versions.First()
	value := slices.Clone(versions.Value())
	value[len(value)-1] ^= 1
	must(0, errors.Join(batch.Set(versions.Key(), value), versions.Close(), batch.Commit(),
		batch.Close(), e.Flush(), e.Close()))
}
