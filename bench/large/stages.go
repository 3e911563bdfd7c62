package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// stage is a step of the measurement. It returns what it saw.
type stage struct {
	name string
	do   func(ctx context.Context, s *subject) ([]figure, error)
}

// figure is one number with its name and unit.
type figure struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

var stages = []stage{
	{"fill", fill},
	{"rewrite", fillHistory},
	{"list", list},
	{"watch", watch},
	{"compact", compact},
	{"kill -9", kill},
	{"new copy", newCopy},
}

// fill creates objects.
func fill(ctx context.Context, s *subject) ([]figure, error) {
	want := int64(s.options.liveMiB) << 20
	return s.write(ctx, func(i int) int { return i }, want, func(puts int) { s.keys = puts })
}

// fillHistory writes new versions of them.
func fillHistory(ctx context.Context, s *subject) ([]figure, error) {
	r, err := s.client.Get(ctx, prefix)
	if err != nil {
		return nil, err
	}
	s.filled = r.Header.Revision
	return s.write(ctx, s.scattered, int64(s.options.historyMiB)<<20, func(int) {})
}

func (s *subject) write(
	ctx context.Context, next func(int) int, want int64, done func(puts int),
) ([]figure, error) {
	cpu, err := s.CPU()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	puts, bytes, err := s.putAll(ctx, next, func(_ int, bytes int64) bool { return bytes >= want })
	took := time.Since(began).Seconds()
	if err != nil || puts == 0 {
		return nil, err
	}
	done(puts)
	after, err := s.CPU()
	if err != nil {
		return nil, err
	}
	sizes, err := s.sizes()
	return slices.Concat([]figure{
		{"puts", float64(puts), ""},
		{"rate", float64(puts) / took, "puts/s"},
		{"rate, in bytes", float64(bytes) / took / (1 << 20), "MiB/s"},
		{"server CPU", float64((after - cpu).Microseconds()) / float64(puts), "µs a put"},
	}, s.waits.take(), sizes), err
}

// sizes are those of the data on the disks of all nodes, and of the largest process.
func (s *subject) sizes() ([]figure, error) {
	disk, err := s.DiskBytes()
	resident, err2 := s.Resident()
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	return []figure{
		{"disk of a node", float64(disk) / nodes / (1 << 20), "MiB"},
		{"memory of a node", float64(slices.Max(resident)) / (1 << 20), "MiB"},
	}, nil
}

// pageKeys is how many objects Kubernetes' clients ask for at a time.
const pageKeys = 500

// list reads all objects in pages, at one revision.
func list(ctx context.Context, s *subject) ([]figure, error) {
	began := time.Now()
	end := clientv3.GetPrefixRangeEnd(prefix)
	from, revision, found := prefix, int64(0), 0
	for more := true; more; {
		r, err := s.client.Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(pageKeys),
			clientv3.WithRev(revision))
		if err != nil {
			return nil, err
		}
		if found += len(r.Kvs); len(r.Kvs) == 0 {
			break
		}
		from, revision = string(r.Kvs[len(r.Kvs)-1].Key)+"\x00", r.Header.Revision
		more = r.More
	}
	if found != s.keys {
		return nil, fmt.Errorf("%d objects, want %d", found, s.keys)
	}
	return []figure{{"list of all", time.Since(began).Seconds(), "s"}}, nil
}

// watch reads the new versions as events, for a while or until it has them all.
func watch(ctx context.Context, s *subject) ([]figure, error) {
	r, err := s.client.Get(ctx, prefix)
	if err != nil || r.Header.Revision == s.filled {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, events := time.Now(), 0
	for w := range s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(s.filled+1)) {
		if w.Err() != nil {
			return nil, w.Err()
		}
		events += len(w.Events)
		ends := len(w.Events) > 0 && w.Events[len(w.Events)-1].Kv.ModRevision >= r.Header.Revision
		if took := time.Since(began); ends || took >= s.options.length {
			return []figure{{"from the past", float64(events) / took.Seconds(), "events/s"}}, nil
		}
	}
	return nil, fmt.Errorf("the watch has ended after %d events: %w", events, ctx.Err())
}

// compact deletes all history while clients write, and waits until the space is free. etcd
// gives it back by a command to each node, which then answers nobody.
func compact(ctx context.Context, s *subject) ([]figure, error) {
	before, err := s.rewrite(ctx, s.options.length)
	if err != nil {
		return nil, err
	}
	r, err := s.client.Get(ctx, prefix)
	if err == nil {
		_, err = s.client.Compact(ctx, r.Header.Revision)
	}
	if err != nil {
		return nil, err
	}
	during, err := s.rewrite(ctx, s.options.length)
	if err != nil {
		return nil, err
	}
	figures := []figure{
		{"rate before it", before, "puts/s"},
		{"rate after it began", during, "puts/s"},
	}
	figures = append(figures, s.waits.take()...)
	if s.System.Name() == "etcd" {
		began := time.Now()
		for _, endpoint := range s.Endpoints {
			if _, err := s.client.Defragment(ctx, endpoint); err != nil {
				return nil, err
			}
		}
		pause := time.Since(began).Seconds() / nodes
		figures = append(figures, figure{"defragmentation of a node", pause, "s"})
	} else if err := s.awaitRest(ctx); err != nil {
		return nil, err
	}
	sizes, err := s.sizes()
	return append(figures, sizes...), err
}

// awaitRest waits until the size of the data does not change any more, and the servers have
// nothing to do: while they delete old versions, their files stay the same for long.
func (s *subject) awaitRest(ctx context.Context) error {
	const pause, restingCPU = 5 * time.Second, time.Second
	for lastSize, lastCPU := int64(-1), time.Duration(0); ; {
		size, err := s.DiskBytes()
		if err != nil {
			return err
		}
		cpu, err := s.CPU()
		if err != nil || size == lastSize && cpu-lastCPU < restingCPU {
			return err
		}
		lastSize, lastCPU = size, cpu
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}

// last is the node that suffers.
const last = nodes - 1

func kill(ctx context.Context, s *subject) ([]figure, error) {
	if err := s.Kill(last); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.Restart(last); err != nil {
		return nil, err
	}
	err := s.awaitReady(ctx, last)
	return []figure{{"ready after", time.Since(began).Seconds(), "s"}}, err
}

func newCopy(ctx context.Context, s *subject) ([]figure, error) {
	if err := errors.Join(s.Kill(last), s.Wipe(last)); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.replace(ctx, last); err != nil {
		return nil, err
	}
	err := s.awaitReady(ctx, last)
	return []figure{{"ready after", time.Since(began).Seconds(), "s"}}, err
}
