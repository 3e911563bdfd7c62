package etcdimport

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// origin is what an import reads: a running etcd, or a File. Its methods make one attempt, return
// the errors of package kv, and are safe for concurrent use.
type origin interface {
	// head returns the origin's ID and its current revision. The user may read the keys.
	head(ctx context.Context, keys kv.Range) (sourceHead, error)
	// read is kv.Store.Range for a page, or for a count.
	read(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error)
	leases(ctx context.Context) (kv.LeaseList, error)
	// lease returns a lease, whose Granted is 0 if it does not exist.
	lease(ctx context.Context, id kv.LeaseID, withKeys bool) (kv.Lease, error)
}

// etcd is the origin for a running server.
type etcd struct{ client *clientv3.Client }

func (e etcd) head(ctx context.Context, keys kv.Range) (sourceHead, error) {
	key, _ := etcdclient.Bounds(keys)
	resp, err := e.client.Get(ctx, string(key), clientv3.WithCountOnly())
	if err != nil {
		return sourceHead{}, translate(err)
	}
	return sourceHead{kv.ClusterID(resp.Header.ClusterId), kv.Revision(resp.Header.Revision)}, nil
}

func (e etcd) read(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	key, end := etcdclient.Bounds(req.Range)
	options := []clientv3.OpOption{
		clientv3.WithRange(string(end)), clientv3.WithRev(int64(req.Revision)),
		clientv3.WithLimit(int64(req.Limit)),
	}
	if req.CountOnly {
		options = append(options, clientv3.WithCountOnly())
	}
	resp, err := e.client.Get(ctx, string(key), options...)
	if err != nil {
		return kv.RangeResponse{}, translate(err)
	}
	page := kv.RangeResponse{More: resp.More, Count: resp.Count}
	page.KVs = make([]kv.KeyValue, len(resp.Kvs))
	for i, k := range resp.Kvs {
		page.KVs[i] = etcdclient.KeyValue(k)
	}
	return page, nil
}

func (e etcd) leases(ctx context.Context) (list kv.LeaseList, _ error) {
	resp, err := e.client.Leases(ctx)
	if err != nil {
		return list, translate(err)
	}
	list.Revision = kv.Revision(resp.ResponseHeader.Revision)
	for _, l := range resp.Leases {
		list.IDs = append(list.IDs, kv.LeaseID(l.ID))
	}
	return list, nil
}

func (e etcd) lease(ctx context.Context, id kv.LeaseID, withKeys bool) (kv.Lease, error) {
	var options []clientv3.LeaseOption
	if withKeys {
		options = append(options, clientv3.WithAttachedKeys())
	}
	resp, err := e.client.TimeToLive(ctx, clientv3.LeaseID(id), options...)
	if err != nil {
		return kv.Lease{}, translate(err)
	}
	return kv.Lease{ID: id, Granted: max(resp.GrantedTTL, 0), Keys: resp.Keys}, nil
}

// refusals are the codes with which etcd refuses a request itself. With the others it can't serve
// any request for now.
var refusals = []codes.Code{
	codes.InvalidArgument, codes.NotFound, codes.PermissionDenied, codes.Unauthenticated,
	codes.OutOfRange, codes.FailedPrecondition, codes.Unimplemented, codes.DataLoss,
}

// translate adds the error of package kv to an error of etcd's client.
func translate(err error) error {
	code := status.Code(err)
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		code = known.Code()
	}
	switch {
	case errors.Is(err, rpctypes.ErrCompacted) || errors.Is(err, kv.ErrCompacted):
		return fmt.Errorf("%w: %w", errSourceCompacted, err)
	case slices.Contains(refusals, code):
		return err
	}
	return kv.Because(errors.Join(kv.ErrNotReady, err), "%v", err)
}

// File is the origin for a snapshot or a backup.
type File struct {
	keys versions.Source
	at   sourceHead
	// known has the file's leases. Of its keys each has only the first and the last.
	known map[kv.LeaseID]*kv.Lease
}

// NewFile reads the keys of a file once. The caller closes the file after the import.
func NewFile(ctx context.Context, from etcdfile.Loaded) (*File, error) {
	f := &File{keys: from, known: map[kv.LeaseID]*kv.Lease{}}
	// The ID lets only the same keys resume an import. Tenants of one file differ in their names.
	identity := sha256.Sum256(fmt.Appendf(nil, "%x %v", from.Checksum, from.Owner))
	f.at = sourceHead{kv.ClusterID(binary.BigEndian.Uint64(identity[:])), from.Head().Last()}
	err := from.Leases(ctx, func(l *kv.Lease) error {
		f.known[l.ID] = &kv.Lease{ID: l.ID, Granted: l.Granted}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, from.Keys(ctx, kv.Range{}, func(page []kv.KeyValue) error {
		for i := range page {
			if l := f.known[page[i].Lease]; l != nil {
				l.Keys = append(l.Keys[:min(len(l.Keys), 1)], slices.Clone(page[i].Key))
			}
		}
		return nil
	})
}

func (f *File) head(context.Context, kv.Range) (sourceHead, error) { return f.at, nil }

// errPageFull ends the reading of a file after one page.
var errPageFull = errors.New("the page is full")

func (f *File) read(ctx context.Context, req kv.RangeRequest) (resp kv.RangeResponse, _ error) {
	pageBytes := 0
	// The timeout of a request is for the network. A count of many keys may take longer.
	err := f.keys.Keys(context.WithoutCancel(ctx), req.Range, func(page []kv.KeyValue) error {
		if req.CountOnly {
			resp.Count += int64(len(page))
			return nil
		}
		for i := range page {
			if f.known[page[i].Lease] == nil { // etcd never deletes a key whose lease is missing
				page[i].Lease = 0
			}
		}
		resp.KVs = append(resp.KVs, page...)
		pageBytes += (&kv.RangeResponse{KVs: page}).Size()
		if len(resp.KVs) >= req.Limit || pageBytes >= pageBytesGoal {
			return errPageFull
		}
		return nil
	})
	if resp.More = errors.Is(err, errPageFull); resp.More {
		return resp, ctx.Err()
	}
	return resp, err
}

func (f *File) leases(context.Context) (kv.LeaseList, error) {
	return kv.LeaseList{IDs: slices.Sorted(maps.Keys(f.known)), Revision: f.at.revision}, nil
}

func (f *File) lease(_ context.Context, id kv.LeaseID, _ bool) (kv.Lease, error) {
	return *cmp.Or(f.known[id], &kv.Lease{}), nil
}
