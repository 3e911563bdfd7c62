package takeover

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc64"
	"path/filepath"
	"slices"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// openEtcd opens etcd's files, unless using them might lose writes.
func (s *start) openEtcd() (*etcddir.Dir, error) {
	member, hasNode := s.dir.join(datadir.EtcdDir), s.dir.has(datadir.DescriptionFile)
	for _, part := range []string{datadir.LogDir, datadir.EngineDir} {
		if s.dir.has(part) && !hasNode && !s.dir.has(datadir.FenceFile) {
			return nil, fmt.Errorf("the node needs the name %s: rename what is there",
				s.dir.join(part))
		}
	}
	logDir, err := s.findLog(member, hasNode)
	if err != nil {
		return nil, err
	}
	from, err := etcddir.Open(member, logDir)
	if err != nil {
		return nil, err
	}
	if s.describe(&from.State); hasNode {
		err = s.checkReplaces(from.State.Self.Position)
	}
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	return from, nil
}

// findLog returns the directory of the database's log, "" if it needs none. After a restore, WALDir
// may still have the log of the data before.
func (s *start) findLog(member string, hasNode bool) (string, error) {
	inside := filepath.Join(member, "wal")
	logDir, isSnapshot := cmp.Or(s.WALDir, inside), etcddir.IsSnapshot(member)
	switch {
	case isSnapshot && hasNode:
		return "", nil
	case logDir != inside && isRestored(member, inside):
		return inside, nil
	case etcddir.HasLog(logDir):
		return logDir, nil
	case isSnapshot || hasNode || s.ForceNewCluster:
		return "", nil
	}
	return "", fmt.Errorf("%s has no log, and the database alone may lack the last writes. Give "+
		"etcd's --wal-dir. If the log is lost, add --force-new-cluster", logDir)
}

func isRestored(member, logDir string) bool {
	d, err := etcddir.Open(member, logDir)
	return err == nil && d.Close() == nil && d.State.Self.Position.RestoredAt != 0
}

// checkReplaces returns an error unless an operator has put etcd's data beside a node's to restore
// it. Without the fence etcd may have begun it by itself.
func (s *start) checkReplaces(at lifecycle.EtcdPosition) error {
	last, err := s.dir.readRecord()
	if err != nil || at != last.Own && (at.RestoredAt != 0 || s.dir.has(datadir.FenceFile)) {
		return err
	}
	return fmt.Errorf("the directory also has the data of a Miruvor node, which may be newer. To "+
		"go on with that, move %s away. To go on with etcd's, move everything else away",
		s.dir.join(datadir.EtcdDir))
}

// describe completes what etcd's files say with the settings.
func (s *start) describe(own *lifecycle.EtcdState) {
	own.Self.Name, own.Self.Peer = s.cfg.Name, s.cfg.AdvertisePeer
	own.Self.ID = cmp.Or(own.Self.ID, idOfName(s.cfg.Name))
	if len(own.Members) == 0 { // it has no log, or has only just joined
		for _, m := range s.cfg.Cluster.Hints {
			own.Members = append(own.Members,
				lifecycle.EtcdMember{ID: idOfName(m.Name), Name: m.Name, Peer: m.Peer})
		}
	}
	if own.Cluster != 0 && len(own.Members) == 0 && !s.ForceNewCluster {
		return // it must not go on alone
	}
	// A lone member is often restored under etcdutl's default address.
	isOther := func(m lifecycle.EtcdMember) bool { return m.ID != own.Self.ID }
	if s.ForceNewCluster || !slices.ContainsFunc(own.Members, isOther) {
		if !s.ForceNewCluster && own.Self.Position.RestoredAt != 0 && len(s.cfg.Cluster.Hints) > 1 {
			s.cfg.Logger.Warn("the snapshot was restored for a cluster of one, so the other " +
				"members of --initial-cluster don't count. To keep them, give it to etcdutl too")
		}
		own.Members = []lifecycle.EtcdMember{own.Self}
	}
}

func idOfName(name string) lifecycle.EtcdID {
	return lifecycle.EtcdID(crc64.Checksum([]byte(name), crc64.MakeTable(crc64.ECMA)))
}
