package takeover

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// withCertificate returns the settings for an http URL and a certificate for a host.
func withCertificate(t *testing.T, host string) *node.Config {
	c, path := withPort(t, newConfig(t, "m1")), filepath.Join(t.TempDir(), "peer")
	files := certs.Files{Cert: path + ".crt", Key: path + ".key", Authority: path + ".crt"}
	must(t, certs.Make(files, nil, certs.Request{Hosts: []string{host}, Lifetime: time.Hour}))
	source, err := certs.NewSource(files, "peer", c.Logger)
	must(t, err)
	c.Cluster.TLS, c.Cluster.Plain = &certs.Peers{Source: source, PlainAllowed: true}, c.Listen
	return c
}

func answersStrangers(t *testing.T, c *node.Config) bool {
	_, err := transport.AskForCluster(t.Context(), transport.Options{}, c.AdvertisePeer)
	return err == nil
}

func TestTheFirstStartDecidesOnCertificates(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for _, open := range []bool{false, true} {
		c := withCertificate(t, "127.0.0.1")
		for _, o := range []Options{{AllowPlaintext: open}, {}} {
			nodes, stop := run(t, o, c)
			if wantKeys(t, nodes[0]); answersStrangers(t, c) != open {
				t.Errorf("%+v: want an open port: %v", o, open)
			}
			stop()
			withPort(t, c)
		}
	}
}

func TestANewMemberDemandsCertificatesThatWork(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for host, open := range map[string]bool{"127.0.0.1": false, "wrong.test": true} {
		first, second := withCertificate(t, host), withPort(t, newConfig(t, "m2"))
		cluster, _ := run(t, Options{AllowPlaintext: true}, first)
		wantKeys(t, cluster[0])
		_, err := cluster[0].AddLearner(t.Context(), "", second.AdvertisePeer)
		must(t, err)
		members := []node.Member{
			{Name: "m1", Peer: first.AdvertisePeer}, {Name: "m2", Peer: second.AdvertisePeer},
		}
		second.Cluster = first.Cluster
		second.Cluster.Members, second.Cluster.Hints = members, members
		second.Cluster.MustExist = true
		// It advertises another spelling of the address with which it was added.
		second.AdvertisePeer = strings.Replace(second.AdvertisePeer, "127.0.0.1", "localhost", 1)
		nodes, _ := run(t, Options{}, second)
		if wantKeys(t, nodes[0]); answersStrangers(t, second) != open {
			t.Errorf("%s: want an open port: %v", host, open)
		}
	}
}

func TestEtcdIsRecognizedWithoutTLS(t *testing.T) {
	t.Parallel()
	etcd := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer etcd.Close()
	s := &start{cfg: withCertificate(t, "127.0.0.1")}
	must(t, Options{}.Prepare(t.Context(), s.cfg))
	_, err := s.ask(t.Context(), etcd.Listener.Addr().String(), question{})
	if !errors.Is(err, transport.ErrEtcdPeer) {
		t.Error(err)
	}
}

func TestAMemberWithAWrongCertificateIsNotCalledLost(t *testing.T) {
	t.Parallel()
	c := withCertificate(t, "wrong.test")
	run(t, Options{}, c)
	members := []lifecycle.EtcdMember{{ID: 1, Name: "m1", Peer: c.AdvertisePeer}, {ID: 2}}
	for _, open := range []bool{false, true} {
		r := &rounds{start: &start{cfg: newConfig(t, "m2")}, began: time.Now()}
		r.cfg.Cluster = c.Cluster
		must(t, Options{AllowPlaintext: open}.Prepare(t.Context(), r.cfg))
		r.own = newOwnData(&etcddir.Dir{})
		r.own.State = lifecycle.EtcdState{Self: members[1], Members: members}
		r.step.Ask = []string{c.AdvertisePeer}
		if got := r.next(t.Context()).Waiting; !strings.Contains(got, "ALLOW_PLAINTEXT") ||
			strings.Contains(got, "--force-new-cluster") {
			t.Errorf("it waits for %s", got)
		}
	}
}
