package etcddir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// members are the members of a cluster at some index of its log.
type members map[types.ID]membership.Member

// readMembers returns the members at the end of the log, by ID.
func (d *Dir) readMembers(snapDir string) (list []lifecycle.EtcdMember, err error) {
	stored := members{}
	_, err = d.db.bolt.Each("members", func(_, value []byte) error {
		var m membership.Member
		err := json.Unmarshal(value, &m)
		stored[m.ID] = m
		return err
	})
	found, index := stored, d.db.index
	// A restore by an older etcdctl keeps the version of the snapshot, and stores no new members.
	if err == nil && (!d.db.hasMembers || d.isRestored()) {
		found, index = members{}, d.log.snapshot.GetIndex()
		if index > 0 {
			name := fmt.Sprintf("%016x-%016x.snap", d.log.snapshot.GetTerm(), index)
			err = found.readSnap(filepath.Join(snapDir, name))
		}
	}
	for _, entry := range d.log.after(index) {
		if err == nil && entry.GetType() == raftpb.EntryConfChange {
			err = found.change(entry.Data)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("its members: %w", err)
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		m := found[id]
		urls, err := netaddr.ParseList(strings.Join(m.PeerURLs, ","))
		if err != nil {
			return nil, fmt.Errorf("member %v: %w", id, err)
		}
		list = append(list, lifecycle.EtcdMember{
			ID: lifecycle.EtcdID(id), Name: cmp.Or(stored[id].Name, m.Name),
			Peer: netaddr.Peer(urls), Learner: m.IsLearner,
		})
	}
	return list, nil
}

// readSnap adds the members in a snapshot of etcd's version 2 store.
func (all members) readSnap(path string) error {
	snapshot, err := snap.Read(etcdLogger(), path)
	if err != nil {
		return err
	}
	type node struct {
		Value    string
		Children map[string]node
	}
	var store struct{ Root node }
	err = json.Unmarshal(snapshot.Data, &store)
	for name, n := range store.Root.Children["0"].Children["members"].Children {
		id, badID := types.IDFromString(name)
		m := membership.Member{ID: id}
		for _, attributes := range n.Children {
			err = errors.Join(err, badID, json.Unmarshal([]byte(attributes.Value), &m))
		}
		all[id] = m
	}
	return err
}

// change applies a change of members. The log also has those that etcd has rejected.
func (all members) change(data []byte) error {
	var change raftpb.ConfChange
	if err := proto.Unmarshal(data, &change); err != nil {
		return err
	}
	id := types.ID(change.GetNodeId())
	if change.GetType() == raftpb.ConfChangeRemoveNode {
		delete(all, id)
		return nil
	}
	var asked membership.ConfigChangeContext
	if err := json.Unmarshal(change.Context, &asked); err != nil {
		return err
	}
	m, exists := all[id]
	updates := change.GetType() == raftpb.ConfChangeUpdateNode
	switch {
	case exists != (updates || asked.IsPromote), all.othersHave(id, asked.PeerURLs):
		return nil
	case asked.IsPromote:
		m.IsLearner = false
	case updates:
		m.PeerURLs = asked.PeerURLs
	default:
		m = asked.Member
	}
	all[id] = m
	return nil
}

// othersHave reports whether another member than self has one of some peer URLs.
func (all members) othersHave(self types.ID, urls []string) bool {
	for id, m := range all {
		for _, url := range urls {
			if id != self && slices.Contains(m.PeerURLs, url) {
				return true
			}
		}
	}
	return false
}
