package config

import (
	"fmt"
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
