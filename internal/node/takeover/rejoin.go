package takeover

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// reportTimeout is how long a start waits for each member's report.
const reportTimeout = timing.Commit

// rejoinIfWiped sets the node's data aside if an operator has wiped it in etcd's way: has deleted
// the folder member, and added the member again. The first alone may be a cleanup.
func (s *start) rejoinIfWiped(ctx context.Context) error {
	c, listed := s.cfg, s.cfg.Cluster.Hints
	own := slices.IndexFunc(listed, func(m node.Member) bool { return m.Name == c.Name })
	desc, err := s.dir.readDescription()
	if err != nil || desc == nil || own < 0 || s.ForceNewCluster || !s.dir.wasEtcdDirDeleted() {
		return err
	}
	peer, ran := listed[own].Peer, lifecycle.Description{Cluster: desc.Cluster, Node: desc.Node}
	if !s.isAwaited(ctx, peer, ran) {
		return nil
	}
	c.Logger.Warn("the node was added as a new member, and starts without its former data",
		"kept_in", s.dir.join(datadir.TakeoverDir, replacedDir))
	c.AdvertisePeer, c.Cluster.Members = peer, listed
	c.Cluster.MustExist, c.Cluster.Recorded = true, false
	return s.dir.withLock(func() error {
		// This commits the takeover of nothing.
		if err := os.MkdirAll(s.dir.staged(datadir.EtcdDir), 0o700); err != nil {
			return err
		}
		if err := s.dir.remove(datadir.EtcdDir, deletedFile); err != nil {
			return err
		}
		return s.dir.settle()
	})
}

// advertiseAsAdded makes a new member advertise the spelling of its address with which it was
// added. etcd takes a host name and its IP address for the same.
func (s *start) advertiseAsAdded(ctx context.Context) error {
	c, listed := s.cfg, s.cfg.Cluster.Hints
	own := slices.IndexFunc(listed, func(m node.Member) bool { return m.Name == c.Name })
	if own < 0 || !c.Cluster.MustExist || c.Cluster.Recorded {
		return nil
	}
	spellings := append([]string{c.AdvertisePeer, listed[own].Peer}, s.resolveOwnAddress(ctx)...)
	if spellings = slices.Compact(spellings); len(spellings) == 1 {
		return nil
	}
	for _, m := range slices.Concat(listed[:own], listed[own+1:]) {
		report := s.report(ctx, m.Peer)
		for _, peer := range spellings {
			if report.AwaitsAnew(peer, lifecycle.Description{}) {
				c.AdvertisePeer = peer
				return nil
			}
		}
	}
	return nil
}

// resolveOwnAddress returns the advertised host:port with each IP address of the host.
func (s *start) resolveOwnAddress(ctx context.Context) (addresses []string) {
	urls := netaddr.Split(s.cfg.AdvertisePeer)
	host, port, err := net.SplitHostPort(urls[0].Addr)
	if err != nil || urls[0].Unix || len(urls) > 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timers.Duration(reportTimeout))
	defer cancel()
	ips, _ := net.DefaultResolver.LookupHost(ctx, host) // a new host may have no record yet
	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip, port))
	}
	return addresses
}

// isAwaited asks the other members for lifecycle.Report.AwaitsAnew.
func (s *start) isAwaited(ctx context.Context, peer string, ran lifecycle.Description) bool {
	return slices.ContainsFunc(s.cfg.Cluster.Hints, func(m node.Member) bool {
		return m.Peer != peer && s.report(ctx, m.Peer).AwaitsAnew(peer, ran)
	})
}

// report returns that of the node at an address, which is empty if none answers.
func (s *start) report(ctx context.Context, address string) *lifecycle.Report {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timers.Duration(reportTimeout))
	defer cancel()
	return askForReport(ctx, s.transportOptions(), address)
}

func askForReport(ctx context.Context, opts transport.Options, address string) *lifecycle.Report {
	if hello, body, err := transport.AskForReport(ctx, opts, address); err == nil {
		if r, err := lifecycle.DecodeReport(&hello, body); err == nil {
			return r
		}
	}
	return &lifecycle.Report{}
}

// repeatIfOutvoted takes etcd's files over again if the node has never served, and the others have
// founded the cluster with another source. They do so if the source ends just after its commit.
func (s *start) repeatIfOutvoted(ctx context.Context) error {
	rec, err := s.dir.readRecord()
	if err != nil || rec.Takeover == nil || !s.dir.has(datadir.TakeoverDir, snapshotFile) ||
		!s.dir.has(datadir.TakeoverDir, datadir.EtcdDir) || !s.isOutvoted(ctx, &rec) {
		return err
	}
	if _, err := repair.ReadContents(s.dir.path); !errors.Is(err, repair.ErrNoData) {
		return nil // the node reports any other error
	}
	member := s.dir.join(datadir.EtcdDir)
	rec.Own = lifecycle.EtcdPosition{} // so that checkReplaces accepts the files
	err = s.dir.writeRecord(datadir.TakeoverDir, &rec)
	if err == nil {
		err = os.RemoveAll(member)
	}
	if err == nil {
		err = s.dir.rename(s.dir.join(datadir.TakeoverDir, datadir.EtcdDir), member)
	}
	if err != nil {
		return err
	}
	return s.takeOver(ctx)
}

func (s *start) isOutvoted(ctx context.Context, rec *record) bool {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timers.Duration(reportTimeout))
	defer cancel()
	var others []string
	for _, m := range rec.Takeover.Members {
		if m.ID != rec.Self {
			others = append(others, m.Peer)
		}
	}
	for _, a := range s.askAll(ctx, others, question{}) {
		if a.Founded && a.Takeover != nil && a.Token != rec.Token {
			return true
		}
	}
	return false
}
