package nodetest

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	rootPassword = "secret"
	asRoot       = "--user=root:" + rootPassword
)

// TestUpgradeWithTenantsAndFollower upgrades a cluster with tenants, and a cluster that follows one
// of them. After each restart every tenant takes a write, and the follower gets its own. In the end
// the follower is promoted.
func TestUpgradeWithTenantsAndFollower(t *testing.T) {
	old := buildRelease(t, *upgradeFrom)
	u := &tenantUpgrade{t: t, primary: startClusterOf(t, old), written: map[string]int{}}
	u.primary.enableAuth()
	u.addTenant("shop")
	u.follower = planCluster(t, old)
	for _, p := range u.follower.processes {
		p.args = append(p.args, "--follow", strings.Join(u.primary.endpoints(), ","))
		p.env = append(p.env, "MIRUVOR_FOLLOW_USER=shop:shop")
	}
	u.follower.startAll()
	u.writeAndCompare()

	for i := range 3 {
		u.addTenant(fmt.Sprint("new", i))
		u.restartAs(i, "")
		u.undoDelete(i, "default")
		u.undoDelete(i, "shop")
	}
	// The map has recorded the new feature level by now, which must not bar the way back.
	u.restartAs(0, old)
	u.undoDelete(0, "shop")
	u.restartAs(0, "")

	await(t, "a change of a tenant", func(context.Context) error {
		_, err := u.primary.command("tenant", "set", "shop", "--quota=1GiB", asRoot)
		return err
	})
	u.addTenant("last")
	u.restartAs(1, "")

	u.follower.mustCommand("promote")
	u.put(u.follower, "", "promoted")
	u.follower.check()
	u.primary.check()
}

// tenantUpgrade is a cluster with tenants, and the follower of its tenant shop.
type tenantUpgrade struct {
	t                 *testing.T
	primary, follower *cluster
	// written has the number of keys of each tenant.
	written map[string]int
}

// addTenant adds a tenant whose name is also that of its user, and the password.
func (u *tenantUpgrade) addTenant(name string) {
	u.primary.mustCommand("user", "add", name+":"+name, asRoot)
	u.primary.mustCommand("tenant", "create", name, "--for", name, asRoot)
	u.written[name] = 0
}

// restartAs restarts a node of each cluster with a program, "" for this one.
func (u *tenantUpgrade) restartAs(node int, program string) {
	for _, c := range []*cluster{u.follower, u.primary} {
		c.restartAs(node, program)
		u.writeAndCompare()
	}
}

func (u *tenantUpgrade) writeAndCompare() {
	for tenant, count := range u.written {
		u.put(u.primary, tenant, fmt.Sprint(tenant, "/", count))
		u.written[tenant]++
		if got := u.list(u.primary, tenant); len(got) != count+1 {
			u.t.Fatalf("%s has %v, want %d keys", tenant, got, count+1)
		}
	}
	await(u.t, "the follower", func(context.Context) error {
		got, want := u.list(u.follower, ""), u.list(u.primary, "shop")
		if !reflect.DeepEqual(got, want) {
			return fmt.Errorf("it has %v, want %v", got, want)
		}
		return nil
	})
}

// undoDelete has a node undo the delete of a key. An upgraded node records that in every replica.
func (u *tenantUpgrade) undoDelete(node int, tenant string) {
	const key = "undone"
	c := u.primary
	putAndDelete := func() (revision kv.Revision) {
		await(u.t, "a delete", func(ctx context.Context) error {
			u.put(c, tenant, key)
			resp, err := kv.Delete(httpclient.InTenant(ctx, tenant), c.client,
				kv.DeleteRequest{Range: kv.PointRange([]byte(key))})
			revision = resp.Revision
			return err
		})
		return revision
	}
	expect := func(want string, node int, args ...string) {
		u.t.Helper()
		out, err := c.run(append(args, asRoot, "--tenant", tenant,
			"--endpoints", c.processes[node].endpoint)...)
		if err != nil || !strings.Contains(out, want) {
			u.t.Fatalf("%v at node %d: %v, want %q\n%s", args, node, err, want, out)
		}
	}
	expect("changed 1 key", node, "undo", fmt.Sprint(int64(putAndDelete())), "--yes")
	for i := range c.processes {
		expect(tenant, i, "get", key, "--at", "now")
	}
	putAndDelete() // the other checks count the keys
}

func (u *tenantUpgrade) put(c *cluster, tenant, key string) {
	await(u.t, "a put of "+key, func(ctx context.Context) error {
		_, err := kv.Put(httpclient.InTenant(ctx, tenant), c.client,
			kv.PutRequest{Key: []byte(key), Value: []byte(tenant)})
		return err
	})
}

func (u *tenantUpgrade) list(c *cluster, tenant string) []kv.KeyValue {
	var resp kv.RangeResponse
	await(u.t, "a list", func(ctx context.Context) (err error) {
		resp, err = c.client.Range(httpclient.InTenant(ctx, tenant), kv.RangeRequest{})
		return err
	})
	return resp.KVs
}

// enableAuth adds root, as whom the cluster's clients sign in from then on.
func (c *cluster) enableAuth() {
	c.mustCommand("user", "add", "root:"+rootPassword, "--role", "root")
	c.mustCommand("auth", "enable")
	for _, p := range c.processes {
		client, err := httpclient.New(httpclient.Options{
			Endpoints: []string{p.endpoint}, User: "root", Password: rootPassword,
		})
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(client.Close)
		p.client = client
	}
	c.client = c.processes[0].client
}

// mustCommand runs a client command that has to succeed.
func (c *cluster) mustCommand(args ...string) {
	c.t.Helper()
	if out, err := c.command(args...); err != nil {
		c.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}
