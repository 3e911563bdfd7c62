package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pingcap/go-ycsb/pkg/ycsb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// scanner is go-ycsb's driver with a Scan that works. The driver's own sends the same request, but
// fails unless the answer's count equals the limit. In etcd's API the count is of the whole range.
type scanner struct {
	ycsb.DB
	client *clientv3.Client
}

// Scan implements ycsb.DB.
func (s scanner) Scan(
	ctx context.Context, table, first string, limit int, _ []string,
) ([]map[string][]byte, error) {
	page, err := s.client.Get(ctx, table+":"+first,
		clientv3.WithFromKey(), clientv3.WithLimit(int64(limit)))
	if err != nil {
		return nil, err
	}
	if int64(len(page.Kvs)) != min(page.Count, int64(limit)) {
		return nil, fmt.Errorf("%d of %d keys, for a limit of %d", len(page.Kvs), page.Count, limit)
	}
	records := make([]map[string][]byte, len(page.Kvs))
	for i, pair := range page.Kvs {
		if err := json.Unmarshal(pair.Value, &records[i]); err != nil {
			return nil, err
		}
	}
	return records, nil
}
