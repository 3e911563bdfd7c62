package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

// check reads all keys as each owner, on every node. What it finds is certain from then on, and
// all replicas have it.
func (c *cluster) check() {
	c.transcript.Print("check the keys")
	for _, o := range c.owners {
		for _, n := range c.nodes {
			c.checkKeys(o, o.caller(), o.keys(), n)
		}
		// Root sees strays outside the owner's permissions too.
		all := kv.PrefixRange([]byte(o.prefix))
		c.checkKeys(o, caller{root.user, o.tenant}, all, pick(c.rng, c.nodes))
		c.checkApart(o.caller(), without(c.owners, o))
	}
	if c.authEnabled() {
		c.checkApart(caller{}, c.owners)
	}
}

// checkKeys compares a range with the owner's ledger, and waits until the node's replicas agree.
func (c *cluster) checkKeys(o *owner, as caller, keys kv.Range, n *node) {
	what := fmt.Sprintf("the keys of %s, as %s on %s", o.tenant, as.user, n.name)
	c.awaitCall(what, as, []*node{n}, func(ctx context.Context, client *httpclient.Client) error {
		got, err := read(ctx, client, kv.RangeRequest{Range: keys})
		if err != nil {
			return err
		}
		if err := o.ledger.allows(got); err != nil {
			c.failf("%s: %w", what, err)
			return err
		}
		o.ledger = got.ledger()
		got, err = read(ctx, client, kv.RangeRequest{Range: keys, Serializable: true})
		if err != nil {
			return err
		}
		return o.ledger.allows(got)
	})
}

// checkApart has a caller ask for the keys of others, also by the names of their tenants.
func (c *cluster) checkApart(as caller, others []*owner) {
	what := fmt.Sprintf("the keys of others, as %q", as.user)
	at := []*node{pick(c.rng, c.nodes)}
	c.awaitCall(what, as, at, func(ctx context.Context, client *httpclient.Client) error {
		for _, o := range others {
			for _, ctx := range []context.Context{ctx, httpclient.InTenant(ctx, o.tenant)} {
				got, err := read(ctx, client, kv.RangeRequest{Range: o.keys()})
				if err != nil && !isDenial(err) {
					return err
				}
				for key, value := range got {
					if strings.HasPrefix(value, o.tenant+" ") {
						c.failf("%s: it reads %s of %s", what, key, o.tenant)
					}
				}
			}
		}
		return nil
	})
}

func isDenial(err error) bool {
	return errors.Is(err, kv.ErrPermissionDenied) || errors.Is(err, kv.ErrUnauthenticated) ||
		errors.Is(err, kv.ErrInvalid)
}

// checkLost expects an error for the owner of a lost tenant, not an empty store.
func (c *cluster) checkLost(o *owner, nodes []*node) {
	c.awaitCall("the loss of "+o.tenant, o.caller(), nodes,
		func(ctx context.Context, client *httpclient.Client) error {
			got, err := read(ctx, client, kv.RangeRequest{Range: o.keys()})
			if err == nil {
				c.failf("%s is lost, but serves %d keys", o.tenant, len(got))
			}
			if errors.Is(err, kv.ErrTenantLost) {
				return nil
			}
			return err
		})
}

func read(ctx context.Context, client *httpclient.Client, req kv.RangeRequest) (contents, error) {
	got := contents{}
	for pair, err := range client.Scan(ctx, req) {
		if err != nil {
			return got, err
		}
		got[string(pair.Key)] = string(pair.Value)
	}
	return got, nil
}
