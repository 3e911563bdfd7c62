package eventlog

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

const (
	// A node shares its new events at once, but pauses for sharePause after that. Without any, it
	// looks for missed ones every shareInterval.
	sharePause    = 200 * time.Millisecond
	shareInterval = 10 * time.Second
	// lastShareMax is how long a silent node may delay the stop of this one.
	lastShareMax = 300 * time.Millisecond
	// pageMax bounds the records in an offer.
	pageMax = 200
)

// offer is both the query and the answer of an exchange.
type offer struct {
	From runID    `json:"from"`
	Seen progress `json:"seen"`
	// Records follow what the run To has seen. For another run they could leave a gap.
	To      runID    `json:"to,omitempty"`
	Records []record `json:"records,omitempty"`
}

// Answer answers the query of another node. It does not block.
func (l *Log) Answer(query []byte) []byte {
	var theirs offer
	if json.Unmarshal(query, &theirs) != nil {
		return nil // the asking node reports that it can't read this
	}
	return marshal(l.reply(&theirs))
}

// reply takes the records of an offer, and offers what its sender lacks.
func (l *Log) reply(theirs *offer) *offer {
	l.lock()
	defer l.mu.Unlock()
	if theirs.To == l.run {
		for _, r := range theirs.Records {
			l.records.add(r)
			signal(l.unsaved)
		}
	}
	ours := &offer{From: l.run, Seen: maps.Clone(l.records.seen), To: theirs.From}
	if theirs.From != 0 {
		ours.Records = l.records.beyond(theirs.Seen, pageMax)
	}
	return ours
}

// exchange returns once this node and another have the records that either had before.
func (l *Log) exchange(ctx context.Context, node kv.NodeID) error {
	ours := l.reply(&offer{})
	for {
		data, err := l.cluster.Ask(ctx, node, marshal(ours))
		if err != nil {
			return err
		}
		var theirs offer
		if err := json.Unmarshal(data, &theirs); err != nil {
			return fmt.Errorf("its answer can't be read: %w", err)
		}
		sentAll := ours.To != 0 && len(ours.Records) < pageMax
		ours = l.reply(&theirs)
		if len(theirs.Records) < pageMax && (sentAll || len(ours.Records) == 0) {
			return nil
		}
	}
}

// exchangeAll returns the nodes with which the exchange has failed.
func (l *Log) exchangeAll(ctx context.Context) []meter.Source {
	peers := l.cluster.Peers()
	errs := make([]error, len(peers))
	var all sync.WaitGroup
	for i, node := range peers {
		all.Go(func() { errs[i] = l.exchange(ctx, node) })
	}
	all.Wait()
	failed := []meter.Source{}
	for i, node := range peers {
		if errs[i] != nil {
			name := l.cluster.NodeName(node)
			failed = append(failed, meter.Source{ID: node, Name: name, Error: errs[i].Error()})
		}
	}
	return failed
}

func (l *Log) share(ctx context.Context) {
	for ctx.Err() == nil {
		next := shareInterval
		if failed := l.exchangeAll(ctx); len(failed) > 0 && time.Since(l.began) < shareInterval {
			next = 0 // the node is still connecting
		}
		pause(ctx, sharePause)
		select {
		case <-l.unshared:
		case <-time.After(next):
		case <-ctx.Done():
		}
	}
	// The last event says why the node stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastShareMax)
	defer cancel()
	l.exchangeAll(ctx)
}
