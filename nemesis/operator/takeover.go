package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/testing/etcdwal"
)

// takeOver follows take-over.md with all members, without an alarm CORRUPT and with one.
func (c *cluster) takeOver() {
	for _, hasAlarm := range []bool{false, true} {
		e := c.killedEtcd(hasAlarm)
		e.start(e.nodes...)
		e.checkTakeover()
	}
}

// takeOverCarelessly at first starts only a bare majority, with the damaged member in it.
func (c *cluster) takeOverCarelessly() {
	e := c.killedEtcd(c.rng.IntN(2) == 0)
	absent := len(e.nodes) / 2
	e.start(e.nodes[absent:]...)
	e.awaitLog(e.nodes[absent], "no majority shows which of them is damaged")
	e.start(e.nodes[:absent]...)
	e.checkTakeover()
}

// killedEtcd returns another cluster, whose directories are etcd's. It has this one's users and
// default tenant. Each member has more writes in its log than the one before, and the last has a
// damaged value in its database. An alarm names any of them.
func (c *cluster) killedEtcd(hasAlarm bool) *cluster {
	b, o := c.backUpWith("--format etcd --tenant "+defaultTenant), *c.owners[0]
	o.ledger = b.ledgers[c.owners[0]]
	e := &cluster{shell: c.shell, setup: c.setup, rng: c.rng, owners: []*owner{&o}}
	log := []proto.Message{&pb.InternalRaftRequest{}} // a snapshot has the first entry
	for i := range c.nodes {
		n := c.newNode()
		n.args, e.nodes = c.etcdArgs(n), append(e.nodes, n)
		log = append(log, etcdwal.Add(uint64(i+1), n.name, n.peerURL(), false))
	}
	database, err := os.ReadFile(c.path(b.file))
	if !c.must(err) {
		return e
	}
	database = database[:len(database)-sha256.Size]
	for i, n := range e.nodes {
		if log = append(log, o.nextEntry()); i == len(e.nodes)-1 {
			database = bytes.ReplaceAll(database, []byte(defaultTenant+" "), []byte("damaged "))
			if hasAlarm {
				log = append(log, corruptAlarm(uint64(1+c.rng.IntN(len(e.nodes)))))
			}
		}
		c.must(errors.Join(os.MkdirAll(c.path(n.name+"/member/snap"), 0o700),
			os.WriteFile(c.path(n.name+"/member/snap/db"), database, 0o600),
			etcdwal.Write(c.path(n.name), uint64(i+1), log...)))
	}
	return e
}

// nextEntry returns a write for etcd's log, and records it.
func (o *owner) nextEntry() *pb.InternalRaftRequest {
	w := o.next()
	o.ledger = append(o.ledger, write{w.key, w.value, true})
	header := &pb.RequestHeader{Username: o.user, AuthRevision: math.MaxUint64}
	r := &pb.InternalRaftRequest{Header: header}
	if w.value == "" {
		r.DeleteRange = &pb.DeleteRangeRequest{Key: []byte(w.key)}
	} else {
		r.Put = &pb.PutRequest{Key: []byte(w.key), Value: []byte(w.value)}
	}
	return r
}

func corruptAlarm(member uint64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_CORRUPT,
	}}
}

func (n *node) peerURL() string {
	scheme, _, _ := strings.Cut(n.endpoint, "://")
	return scheme + "://" + n.peer
}

func (c *cluster) etcdArgs(n *node) []string {
	args := []string{
		"etcd", "--name", n.name, "--data-dir", n.name,
		"--listen-client-urls", n.endpoint, "--advertise-client-urls", n.endpoint,
		"--listen-peer-urls", n.peerURL(), "--initial-advertise-peer-urls", n.peerURL(),
	}
	if c.has(withTLS) {
		for _, port := range []string{"--", "--peer-"} {
			args = append(args, port+"cert-file", n.name+".crt", port+"key-file", n.name+".key")
			if port == "--peer-" || c.authEnabled() { // else clients have no certificate
				args = append(args, port+"trusted-ca-file", "ca.crt", port+"client-cert-auth")
			}
		}
	}
	return args
}

// checkTakeover expects the sound keys, and all writes of the newest log. It ends the cluster.
func (c *cluster) checkTakeover() {
	c.awaitReady(c.nodes...)
	c.write()
	for _, n := range c.nodes {
		o := c.owners[0]
		c.checkKeys(o, o.caller(), o.keys(), n)
		c.awaitLog(n, c.nodes[len(c.nodes)-1].peer+" is corrupt")
	}
	c.wipe(c.nodes...)
}

func (c *cluster) awaitLog(n *node, words string) {
	c.await(fmt.Sprintf("%s to log %q", n.name, words), func(context.Context) error {
		text, err := os.ReadFile(c.path(n.name + ".log"))
		if err == nil && !hasWords(string(text), words) {
			return errors.New("it has not")
		}
		return err
	})
}
