package server_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// awaitRemedy is awaitFinding for a finding that has some words.
func (c *cluster) awaitRemedy(kind kv.FindingKind, says string) {
	c.t.Helper()
	c.awaitVerdict(says, func(v *verdict.Verdict) bool {
		return slices.ContainsFunc(v.Findings, func(f kv.Finding) bool {
			return f.Kind == kind && strings.Contains(f.Cause+". "+f.Remedy, says)
		})
	})
}

// Each case begins with a source a, and its standby b.
func TestRemediesOfStandbys(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for name, drill := range map[string]func(a, b *cluster){
		"source started": func(a, b *cluster) {
			a.stop()
			b.awaitRemedy(verdict.FollowInterrupted, "Check the source")
			a.start()
			b.awaitAllWell()
		},
		"follow corrected": func(a, b *cluster) {
			a.stop()
			a.config.Client = virtual.Address()
			a.start()
			b.awaitRemedy(verdict.FollowInterrupted, "and --follow on every node")
			b.stop()
			b.follows(a).start().requireEqual(a, kv.FirstRevision)
			b.awaitAllWell()
		},
		"stray repaired": func(a, b *cluster) {
			stray := newCluster(a.t, "stray").start()
			member := newBalancer(a.t, stray.config.Client)
			defer b.stop() // the balancer waits for its connections
			b.stop()
			b.config.Follow = append(b.config.Follow, member.address)
			b.start().awaitRemedy(verdict.SourceStray, "Repair that member")
			member.targets.Store(&[]string{a.config.Client})
			stray.stop()
			b.awaitAllWell()
		},
		"successor stopped": func(a, b *cluster) {
			b.promote(follow.Request{})
			must(a.ClearAlarms(a.t.Context(), kv.Alarm{}))
			b.awaitRemedy(verdict.SourceInUse, "stop this cluster instead")
			b.stop()
			a.awaitAllWell()
			a.put("its clients stay")
		},
		"denying source stopped": func(a, b *cluster) {
			b.stop()
			a.addRoot("root")
			must(0, a.SetAuth(a.t.Context(), true))
			b.start().promote(follow.Request{Force: true})
			b.awaitRemedy(verdict.SourceInUse, "refuses the credentials. Stop it")
			a.stop()
			b.awaitRemedy(verdict.SourceUnknown, "run miruvor promote --source-gone")
			b.promote(follow.Request{SourceGone: true})
			b.awaitAllWell()
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			a.put("key")
			b := newCluster(t, "b").follows(a).start()
			b.awaitObstacle("")
			drill(a, b)
		})
	}
}

func TestRevokedLeasesEndTheFindingOfAQuota(t *testing.T) {
	suite.SkipUnlessLong(t)
	virtual.Test(t, testRevokedLeasesEndTheFindingOfAQuota)
}

func testRevokedLeasesEndTheFindingOfAQuota(t *testing.T) {
	ctx, h := t.Context(), newTenantHost(t, "h")
	shop := h.create("shop", kvjson.TenantChange{QuotaBytes: new(int64(5000))})
	var leases []kv.LeaseID
	for {
		lease, err := shop.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 3600})
		if err != nil {
			break
		}
		leases = append(leases, lease.ID)
	}
	h.awaitRemedy(verdict.TenantFull, "revoke leases. Then run miruvor alarm disarm --tenant")
	for _, id := range leases {
		must(shop.LeaseRevoke(ctx, id))
	}
	must(shop.ClearAlarms(ctx, kv.Alarm{}))
	h.awaitAllWell()
	shop.put("key")
}

// The survivor of a recovery has a map from the middle of a claim. Its replicas are from before the
// claim, or from after it.
func TestRemediesOfLostTenants(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	claim := kvjson.TenantRequest{Name: "a", Prefix: "/a/"}
	adopt := kvjson.TenantRequest{Name: "a", Adopt: true}
	for says, c := range map[string]struct {
		isCopied bool
		remedy   func(l *landlord, backup []byte)
	}{
		"with --adopt": {true, func(l *landlord, _ []byte) {
			must(l.CreateTenant(l.t.Context(), adopt))
		}},
		"then with --prefix": {false, func(l *landlord, _ []byte) {
			if _, err := l.CreateTenant(l.t.Context(), adopt); err == nil {
				l.t.Fatal("it adopts a shard that lacks the keys")
			}
			must(l.CreateTenant(l.t.Context(), claim))
		}},
		"run miruvor tenant restore": {false, func(l *landlord, backup []byte) {
			job := httpclient.TenantJob("a", "restore", nil)
			job.Body = io.NewSectionReader(bytes.NewReader(backup), 0, int64(len(backup)))
			job.SilenceMax = time.Minute
			must(0, l.Run(l.t.Context(), job, new(kvjson.RestoredTenant)))
		}},
	} {
		virtual.Run(t, says, func(t *testing.T) {
			l, inTenant := newLandlordWith(t, false), httpclient.InTenant(t.Context(), "a")
			l.put("/a/key")
			l.addPrefix("a")
			before := l.crashedDir()
			must(l.CreateTenant(t.Context(), claim))
			var backup bytes.Buffer
			must(0, l.Backup(inTenant, 0, func(r io.Reader) error {
				_, err := backup.ReadFrom(r)
				return err
			}))
			l.recoverAmidJob(func(entry *placement.Tenant) {
				entry.State, entry.Sealed = placement.Switching, true
				if !c.isCopied {
					l.config.Dir = before
				}
			})
			l.awaitRemedy(verdict.TenantLost, says)
			c.remedy(l, backup.Bytes())
			l.awaitAllWell()
			if got := must(l.Range(inTenant, kv.RangeRequest{})).KVs; len(got) != 1 {
				t.Errorf("the tenant has %v", got)
			}
		})
	}
}

// recoverAmidJob recovers the cluster with a map in which rewind has changed the first tenant.
func (l *landlord) recoverAmidJob(rewind func(*placement.Tenant)) {
	l.stop()
	shards := must(repair.ReadReport(l.config.Dir)).Map
	rewind(shards.Tenants[0].Tenant)
	sums := l.plan().Reports // of the report as it is
	report := must(repair.ReadReport(l.config.Dir))
	report.Map = shards
	plan := must(recovery.NewPlan([]*recovery.Report{report}, nil, 0))
	plan.Reports = sums
	must(0, repair.ApplyPlan(l.config.Dir, plan))
	l.startAsRoot()
}

func (l *landlord) startAsRoot() {
	l.start().Close()
	l.Client = l.clientAs(httpclient.Options{User: "root", Password: "root"})
}

// Each strike keeps the cluster from making a tenant of /a/.
func TestRemediesOfRefusedClaims(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	type step = func(*landlord)
	long := "/a/" + strings.Repeat("k", kv.ShortKeyBytes)
	putWithNewLease := func(keys ...string) step {
		return func(l *landlord) {
			lease := must(l.LeaseGrant(l.t.Context(), kv.LeaseGrantRequest{TTL: 600}))
			for _, key := range keys {
				must(kv.Put(l.t.Context(), l, kv.PutRequest{Key: []byte(key), Lease: lease.ID}))
			}
		}
	}
	detach := func(l *landlord) {
		must(l.CreateTenant(l.t.Context(), kvjson.TenantRequest{Name: "a"}))
		l.recoverAmidJob(func(entry *placement.Tenant) { entry.State = placement.Switching })
		must(0, l.DeleteUser(l.t.Context(), "a"))
	}
	for says, c := range map[string]struct{ strike, remedy step }{
		"one side with another lease": {putWithNewLease("/a/1", "/b/1"), putWithNewLease("/b/1")},
		"delete it, and compact at a later revision": {
			func(l *landlord) { l.put(long) },
			func(l *landlord) {
				ctx := l.t.Context()
				must(kv.Delete(ctx, l, kv.DeleteRequest{Range: kv.PointRange([]byte(long))}))
				later := must(kv.Put(ctx, l, kv.PutRequest{Key: []byte("other")}))
				must(l.Compact(ctx, later.Revision))
			},
		},
		"delete keys, and compact": {(*landlord).exceedClaim, (*landlord).shrinkClaim},
		"the limit; delete some of them": {
			func(l *landlord) {
				root, _ := l.signIn("root")
				must(l.PutRole(root, kvjson.Role{Name: "large"}))
				for i := range 4 { // in base64 they nearly fill the record
					grant := &pb.AuthRoleGrantPermissionRequest{
						Name: "large", Perm: &authpb.Permission{Key: make([]byte, 765<<10+i)},
					}
					must(pb.NewAuthClient(l.conn).RoleGrantPermission(root, grant))
				}
			},
			func(l *landlord) { must(0, l.DeleteRole(l.t.Context(), "large")) },
		},
		"its keys; adopt": {detach, func(l *landlord) {
			must(l.PutUser(l.t.Context(), kvjson.User{Name: "owner", Password: new("owner")}))
			adopt := kvjson.TenantRequest{Name: "a", Adopt: true}
			adopt.Users = []string{"owner"}
			must(l.CreateTenant(l.t.Context(), adopt))
		}},
		"or delete that": {detach, func(l *landlord) {
			must(0, l.DeleteTenant(l.t.Context(), "a"))
		}},
	} {
		virtual.Run(t, says, func(t *testing.T) {
			l := newLandlord(t)
			c.strike(l)
			l.addPrefix("a")
			l.awaitRemedy(verdict.TenantJobFailed, says)
			c.remedy(l)
			l.awaitAllWell()
			l.awaitVerdict("the claim", func(*verdict.Verdict) bool {
				hasIt := func(t kvjson.Tenant) bool { return t.Prefix == "/a/" }
				return slices.ContainsFunc(must(l.Tenants(t.Context())), hasIt)
			})
		})
	}
}

// exceedClaim gives /a/ more than the highest quota, which it lowers.
func (l *landlord) exceedClaim() {
	l.claimBytesMax = 1000
	l.stop()
	l.startAsRoot()
	must(kv.Put(l.t.Context(), l, kv.PutRequest{Key: []byte("/a/big"), Value: make([]byte, 1000)}))
	l.put("/a/small")
}

func (l *landlord) shrinkClaim() {
	big := kv.DeleteRequest{Range: kv.PointRange([]byte("/a/big"))}
	must(l.Compact(l.t.Context(), must(kv.Delete(l.t.Context(), l, big)).Revision))
}

// A deleted tenant returns, and the default tenant has got a key under its prefix meanwhile.
func TestRemediesOfFailedClears(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for says, c := range map[string]struct {
		start   func(*landlord)
		tenants int
	}{
		"delete the default tenant's old copy": {func(l *landlord) {
			recoveries["plan"](l.cluster)
			l.startAsRoot()
		}, 1},
		"remove the unused tenant": {func(l *landlord) {
			l.startAsRoot()
			keys := kv.DeleteRequest{Range: kv.PrefixRange([]byte("/a/"))}
			must(kv.Delete(l.t.Context(), l, keys))
			must(0, l.DeleteUser(l.t.Context(), "a"))
		}, 0},
	} {
		virtual.Run(t, says, func(t *testing.T) {
			l, inDefault := newLandlord(t), httpclient.InTenant(t.Context(), "default")
			l.put("/a/1")
			l.addPrefix("a")
			before := l.crashedDir()
			must(0, l.DeleteTenant(t.Context(), "a"))
			l.put("/a/newer")
			l.stop()
			after := l.config.Dir
			l.config.Dir = before
			l.swapShard(1, after)
			c.start(l)
			l.awaitRemedy(verdict.TenantJobFailed, says)
			l.awaitRemedy(verdict.TenantJobFailed, "delete them with miruvor --tenant default")
			keys := kv.PrefixRange([]byte("/a/"))
			if got := must(l.Range(inDefault, kv.RangeRequest{Range: keys})).KVs; len(got) != 1 {
				t.Errorf("there is %v to save", got)
			}
			must(kv.Delete(inDefault, l, kv.DeleteRequest{Range: keys}))
			l.awaitAllWell()
			if left := must(l.Tenants(t.Context())); len(left) != c.tenants {
				t.Errorf("the tenants are %v", left)
			}
		})
	}
}
