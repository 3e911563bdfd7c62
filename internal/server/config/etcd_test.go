package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/net/netaddr"
)

func TestListenAddresses(t *testing.T) {
	for urls, want := range map[string]string{
		"http://a:1,https://a:1":        "[{a:1 false true true}]",
		"a:1,0.0.0.0:1,[::]:1,a:2":      "[{0.0.0.0:1 false false false} {a:2 false false false}]",
		"https://0.0.0.0:1,unixs://a:1": "[{0.0.0.0:1 false true false} {a:1 true true false}]",
		"localhost:1,127.0.0.1:1":       "[{127.0.0.1:1 false false false}]",
	} {
		if got := fmt.Sprint(listenAddresses(netaddr.Split(urls))); got != want {
			t.Errorf("%s: %s", urls, got)
		}
	}
}

func TestOnlyStartRefusesWhatEtcdAccepts(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"name":      func(c *Config) { c.Name = "é:1" },
		"port 0":    func(c *Config) { c.Peer, c.Client = "http://[::1]:0", "http://[::1]:0" },
		"wildcard":  func(c *Config) { c.Peer = "http://0.0.0.0:2380" },
		"bcrypt":    func(c *Config) { c.BcryptCost = 99 },
		"txn":       func(c *Config) { c.TxnOpsMax = 1 << 30 },
		"token":     func(c *Config) { c.TokenTTL = 0 },
		"election":  func(c *Config) { c.Timers.Election = 10 * time.Millisecond },
		"heartbeat": func(c *Config) { c.Timers.Heartbeat = time.Millisecond },
		"streams":   func(c *Config) { c.StreamsMax = 0 },
		"progress":  func(c *Config) { c.WatchProgressInterval = time.Millisecond },
		"keepalive": func(c *Config) { c.KeepaliveTimeout = -1 },
		"hours":     func(c *Config) { c.CompactionRetention = "10000" },
		"revisions": func(c *Config) { c.CompactionMode, c.CompactionRetention = "revision", "5m" },
	} {
		c := Default()
		change(&c)
		for _, c.AsEtcd = range []bool{false, true} {
			if err := c.Validate(); (err == nil) != c.AsEtcd {
				t.Errorf("%s, as etcd %v: %v", name, c.AsEtcd, err)
			}
		}
	}
}

func TestUpgradeOpensNothing(t *testing.T) {
	for files, strict := range map[string]bool{
		"": false, "node.json": true, "node.json proxy": false, "node.json proxy STRICT": true,
	} {
		c := Default()
		c.AsEtcd, c.AutoTLS, c.EtcdTLS.PeerAuto, c.Dir = true, true, true, t.TempDir()
		c.Client, c.Peer, c.Sites.Origins = "http://a:1", "http://a:2", []string{"*"}
		c.Name, c.MemberURLs = "a", "a=http://a:2,b=http://b:2"
		for name := range strings.FieldsSeq(files) {
			if err := os.WriteFile(filepath.Join(c.Dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c.AdvertiseClient, c.AdvertisePeer = c.Client, c.Peer
		_, err := c.Resolve()
		for _, flag := range []string{
			"--listen-client-urls", "--advertise-client-urls", "--listen-peer-urls",
			"--initial-advertise-peer-urls", "--initial-cluster", "--cors",
		} {
			if strings.Contains(fmt.Sprint(err), flag+" ") != strict {
				t.Errorf("with %q, about %s: %v", files, flag, err)
			}
		}
		c.Client, c.Peer, c.Sites.Origins = "https://a:1", "https://a:2", nil
		c.AdvertiseClient, c.AdvertisePeer = c.Client, c.Peer
		c.MemberURLs = "a=https://a:2,b=https://b:2"
		if _, err := c.Resolve(); err != nil {
			t.Errorf("with %q, after the remedy: %v", files, err)
		}
	}
}

func TestAFounderAdvertisesItsSRVRecord(t *testing.T) {
	for state, want := range map[string]string{"new": "a.test:2", "existing": "127.0.0.1:2"} {
		c := Default()
		c.AsEtcd, c.Discovers, c.InitialClusterState, c.Dir = true, true, state, t.TempDir()
		c.Name, c.MemberURLs = "a", "a=http://a.test:2,b.test:2=http://b.test:2"
		c.AdvertisePeer = "http://127.0.0.1:2"
		if r, err := c.Resolve(); err != nil || r.Node.AdvertisePeer != want {
			t.Errorf("%s: %s, %v", state, r.Node.AdvertisePeer, err)
		}
	}
}

func TestFlagsThatKeepNobodyOutGetAWarning(t *testing.T) {
	c := Default()
	c.AsEtcd, c.EtcdTLS.PeerCertRequired, c.ClientCertRequired = true, true, true
	r, err := c.Resolve()
	for _, want := range []string{"restrict peers keep nobody out", "clients need no certificate"} {
		if err != nil || !strings.Contains(fmt.Sprint(r.Warnings), want) {
			t.Errorf("%q, %v; want %q", r.Warnings, err, want)
		}
	}
}
