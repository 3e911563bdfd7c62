package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	defaultTenant = "default"
	writeInterval = 50 * time.Millisecond
	// writesPerRound is how many acknowledged writes an owner makes between procedures.
	writesPerRound = 6
)

// owner is the only client that writes in a tenant. All owners use the same names for their keys,
// after the prefix. Each value is written once, and begins with the tenant's name.
type owner struct {
	tenant, user, prefix string
	rng                  *rand.Rand
	ledger               ledger
	writes               int
	// revision is that of its last acknowledged write.
	revision kv.Revision
}

func (o *owner) caller() caller { return caller{user: o.user} }

// keys returns the range that it writes in.
func (o *owner) keys() kv.Range {
	return kv.Range{Start: []byte(o.prefix + "a"), End: []byte(o.prefix + "z")}
}

// next returns a put of a new key, or sometimes a put or a delete of an old one.
func (o *owner) next() write {
	o.writes++
	w := write{
		key:   fmt.Sprintf("%s%c/%d", o.prefix, "ahnu"[o.writes%4], o.writes), // one a shard
		value: fmt.Sprint(o.tenant, " ", o.writes),
	}
	if n := o.rng.IntN(6); n < 2 && len(o.ledger) > 0 {
		w.key = pick(o.rng, o.ledger).key
		if n == 0 {
			w.value = ""
		}
	}
	return w
}

// write makes one write, and records it.
func (o *owner) write(ctx context.Context, store kv.Store) error {
	w := o.next()
	op := kv.Op{Put: &kv.PutRequest{Key: []byte(w.key), Value: []byte(w.value)}}
	if w.value == "" {
		op = kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange([]byte(w.key))}}
	}
	resp, err := store.Txn(ctx, kv.TxnRequest{Success: []kv.Op{op}})
	if err == nil {
		w.certain, o.revision = true, resp.Revision
	}
	o.ledger = append(o.ledger, w)
	return err
}

// write has each owner make some acknowledged writes.
func (c *cluster) write() {
	for _, o := range c.owners {
		c.writeTo(c.nodes, o.caller(), o)
	}
}

func (c *cluster) writeTo(nodes []*node, as caller, o *owner) {
	c.awaitCall("writes of "+o.tenant, as, nodes,
		func(ctx context.Context, client *httpclient.Client) error {
			for range writesPerRound {
				if err := o.write(ctx, client); err != nil {
					return err
				}
			}
			return nil
		})
}

// ledgers has a ledger for each of some owners.
type ledgers map[*owner]ledger

func (c *cluster) ledgers() ledgers {
	all := ledgers{}
	for _, o := range c.owners {
		all[o] = slices.Clone(o.ledger)
	}
	return all
}

// since returns what the owners had at any moment since an earlier copy of their ledgers.
func (c *cluster) since(earlier ledgers) ledgers {
	all := ledgers{}
	for _, o := range c.owners {
		all[o] = slices.Concat(earlier[o], o.ledger[len(earlier[o]):].doubted())
	}
	return all
}

// returnTo expects only these owners and writes from now on.
func (c *cluster) returnTo(past ledgers) {
	c.owners = slices.DeleteFunc(c.owners, func(o *owner) bool {
		_, existed := past[o]
		return !existed
	})
	for _, o := range c.owners {
		o.ledger = slices.Clone(past[o])
	}
}

// amidWrites calls f while the owners write, except the idle ones. f must not use their ledgers.
func (c *cluster) amidWrites(f func(), idle ...*owner) {
	var writers sync.WaitGroup
	defer writers.Wait()
	done := make(chan struct{})
	defer close(done)
	for _, o := range without(c.owners, idle...) {
		first := c.rng.IntN(len(c.nodes))
		nodes := slices.Concat(c.nodes[first:], c.nodes[:first])
		writers.Go(func() {
			c.must(c.call(o.caller(), nodes, func(client *httpclient.Client) error {
				o.writeUntil(c.ctx, done, client)
				return nil
			}))
		})
	}
	f()
}

func (o *owner) writeUntil(ctx context.Context, done <-chan struct{}, store kv.Store) {
	for {
		ctx, cancel := context.WithTimeout(ctx, patience)
		_ = o.write(ctx, store) // the ledger has the outcome
		cancel()
		select {
		case <-done:
			return
		case <-time.After(writeInterval):
		}
	}
}

func (c *cluster) newOwner(tenant, user, prefix string) *owner {
	rng := rand.New(rand.NewPCG(c.rng.Uint64(), 0))
	return &owner{tenant: tenant, user: user, prefix: prefix, rng: rng}
}

// addOwners adds the users and tenants of the set-up.
func (c *cluster) addOwners() {
	if c.has(users) {
		c.run("user add root:root --role root")
		c.addUser("app")
		c.permit("app", "a z")
		c.run("auth enable")
	}
	c.owners = []*owner{c.newOwner(defaultTenant, "app", "")}
	for range 2 {
		if c.has(namedTenants) {
			name := c.newName("shop")
			c.addUser(name)
			c.run("tenant create %s --for %[1]s", name)
			c.owners = append(c.owners, c.newOwner(name, name, ""))
		}
		if c.has(prefixTenants) {
			o := c.addPrefixOwner()
			c.permit(o.user, o.prefix+" --prefix")
			c.awaitTenant(o)
		}
	}
}

// addPrefixOwner adds an owner whose user has no permission yet.
func (c *cluster) addPrefixOwner() *owner {
	name := c.newName("kube")
	c.addUser(name)
	o := c.newOwner(name, name, "/"+name+"/")
	c.owners = append(c.owners, o)
	return o
}

func (c *cluster) addUser(name string) {
	if c.has(withTLS) {
		c.run("cert client %s", name)
	}
	c.run("user add %s:%[1]s", name)
}

func (c *cluster) permit(user, keys string) {
	c.run("role add %s", user)
	c.run("role grant-permission %s readwrite %s", user, keys)
	c.run("user grant-role %s %[1]s", user)
}

func (c *cluster) awaitTenant(o *owner) {
	c.awaitCall("tenant "+o.tenant, root, c.nodes,
		func(ctx context.Context, client *httpclient.Client) error {
			t, err := client.Tenant(ctx, o.tenant)
			if err == nil && t.State != "serving" {
				return fmt.Errorf("it is %s", t.State)
			}
			return err
		})
}

// someTenants returns the owners of one named tenant and of one with a prefix, if there are such.
func (c *cluster) someTenants() (some []*owner) {
	tenants, hasKind := c.owners[1:], map[bool]bool{}
	for _, i := range c.rng.Perm(len(tenants)) {
		if named := tenants[i].prefix == ""; !hasKind[named] {
			some, hasKind[named] = append(some, tenants[i]), true
		}
	}
	return some
}

// neighbour returns the owner of another tenant than o's and the default one.
func (c *cluster) neighbour(o *owner) *owner { return pick(c.rng, without(c.owners[1:], o)) }
