package etcdimport

import (
	"bytes"
	"context"
	"errors"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Catalog describes the tenants of a target, as httpclient.Client does.
type Catalog interface {
	Tenants(ctx context.Context) ([]kvjson.Tenant, error)
	Tenant(ctx context.Context, name string) (kvjson.Tenant, error)
}

// part is what an import writes into one tenant.
type part struct {
	// tenant is empty for the one that Options.To reaches. home is its prefix, if it has one.
	tenant string
	home   []byte
	// The part has the keys with prefix, except for those of others.
	prefix []byte
	others kv.RangeSet
	// implied means that the caller has named neither the tenant nor its keys.
	implied bool
}

// skips reports whether a key with the part's prefix is not to be imported by it.
func (p *part) skips(key []byte) bool { return isMark(key) || p.others.Contains(key) }

func prefixOf(t *kvjson.Tenant) []byte { return append([]byte(t.Prefix), t.PrefixBase64...) }

// isOfTenant reports whether a status is that of a tenant other than the default one.
func isOfTenant(st *kv.Status) bool {
	return st.Tenants.Count == 0 && len(st.Shards) == 1 && st.Shards[0].ID.IsTenant()
}

// findParts asks the target for its tenants.
func findParts(ctx context.Context, o *Options) ([]part, error) {
	whole := []part{{prefix: o.Prefix}}
	if o.Catalog == nil {
		return whole, nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.RequestTimeout)
	defer cancel()
	st, err := o.To.Status(ctx)
	switch {
	case isOfTenant(&st):
		t, err := o.Catalog.Tenant(ctx, st.Shards[0].Tenant)
		if err != nil {
			return nil, err
		}
		return confine(ctx, o, prefixOf(&t))
	case st.Tenants.Count == 0:
		return whole, err
	}
	tenants, err := o.Catalog.Tenants(ctx)
	if errors.Is(err, kv.ErrPermissionDenied) { // the target refuses keys of tenants
		return whole, nil
	}
	parts := divide(o.Prefix, tenants)
	switch {
	case o.OnlyDefault && parts[0].home != nil:
		return nil, kv.Invalid("these keys belong to the tenant %q", parts[0].tenant)
	case o.OnlyDefault && len(parts) > 1:
		o.Logger.Warn("keys under the prefixes of tenants are left out", "tenants", len(parts)-1)
		return parts[:1], nil
	}
	return parts, err
}

// confine returns the part for the caller's tenant, unless the source has keys that it can't take.
func confine(ctx context.Context, o *Options, home []byte) ([]part, error) {
	if bytes.HasPrefix(o.Prefix, home) {
		return []part{{home: home, prefix: o.Prefix}}, nil
	}
	refusal := kv.Invalid("the tenant takes only keys under %q; give that as --prefix", home)
	if !bytes.HasPrefix(home, o.Prefix) {
		return nil, refusal
	}
	if o.origin() == nil { // Abandon
		return []part{{home: home, prefix: home}}, nil
	}
	for _, keys := range outside(kv.PrefixRange(o.Prefix), kv.PrefixRange(home)) {
		resp, err := o.origin().read(ctx, kv.RangeRequest{Range: keys, CountOnly: true})
		if err != nil || resp.Count > 0 {
			return nil, errors.Join(refusal, err)
		}
	}
	return []part{{home: home, prefix: home}}, nil
}

// outside returns the ranges of all that are before and after inner.
func outside(all, inner kv.Range) (rest []kv.Range) {
	if !bytes.Equal(all.Start, inner.Start) {
		rest = append(rest, kv.Range{Start: all.Start, End: inner.Start})
	}
	if !bytes.Equal(all.End, inner.End) {
		rest = append(rest, kv.Range{Start: inner.End, End: all.End})
	}
	return rest
}

// divide returns a part for each tenant that has keys with a prefix, the default tenant first.
func divide(prefix []byte, tenants []kvjson.Tenant) []part {
	parts := []part{{tenant: tenancy.DefaultName, prefix: prefix}}
	var others []kv.Range
	for i := range tenants {
		switch name, home := tenants[i].Name, prefixOf(&tenants[i]); {
		case len(home) == 0:
		case bytes.HasPrefix(prefix, home):
			return []part{{tenant: name, home: home, prefix: prefix}}
		case bytes.HasPrefix(home, prefix):
			parts = append(parts, part{tenant: name, home: home, prefix: home, implied: true})
			others = append(others, kv.PrefixRange(home))
		}
	}
	parts[0].others = kv.JoinRanges(others)
	return parts
}
