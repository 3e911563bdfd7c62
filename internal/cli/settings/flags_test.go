package settings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/control"
)

// shown returns a configuration as text, for comparisons.
func shown(c *loaded) string {
	node := c.Node
	node.Logger = nil
	return fmt.Sprintf("%v %v %+v", c.Clients, c.Pprof, node)
}

func TestAddressesThatFollowFromOthers(t *testing.T) {
	for name, test := range map[string]struct {
		args                    string
		peer, client, listening string
	}{
		"alone": {
			"", "127.0.0.1:2380", "127.0.0.1:2379", "127.0.0.1:2379 127.0.0.1:2380",
		},
		"every interface, with a name for peers": {
			"--client :2379 --peer 0.0.0.0:2380 --advertise-peer db1:2380",
			"db1:2380", "db1:2379", ":2379 0.0.0.0:2380",
		},
		"the list of members says it": {
			"--name b --client [::]:1 --peer :2 --initial-cluster a=x:2,b=y:3",
			"y:3", "y:1", "[::]:1 :2",
		},
		"a flag wins over the list": {
			"--name b --peer :2 --initial-cluster a=x:2,b=y:3 --advertise-peer z:4",
			"z:4", "127.0.0.1:2379", "127.0.0.1:2379 :2",
		},
		"several for clients, of which others can reach one": {
			"--client 127.0.0.1:2379,10.0.0.1:2379,10.0.0.2:2379",
			"127.0.0.1:2380", "10.0.0.1:2379", "127.0.0.1:2379 127.0.0.1:2380",
		},
		"both told": {
			"--advertise-client c:5 --advertise-peer p:6",
			"p:6", "c:5", "127.0.0.1:2379 127.0.0.1:2380",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, problems := load(t, strings.Fields(test.args), nil, "")
			if problems != "" {
				t.Fatal(problems)
			}
			if c.Node.AdvertisePeer != test.peer || c.Node.AdvertiseClient != test.client {
				t.Errorf("told %s and %s, want %s and %s", c.Node.AdvertisePeer,
					c.Node.AdvertiseClient, test.peer, test.client)
			}
			if got := c.Clients[0].HostPort + " " + c.Node.Listen; got != test.listening {
				t.Errorf("it listens on %s, want %s", got, test.listening)
			}
		})
	}
}

func TestSettingsThatDoNotGoTogether(t *testing.T) {
	for args, want := range map[string]string{
		"--peer :2380": `--advertise-peer is "": the node listens on every ` +
			"interface, so say where others reach it",
		"--advertise-peer 0.0.0.0:1": "others cannot reach it there, it must name a host",
		"--client 127.0.0.1:0":       `--client is "127.0.0.1:0": the port must be from 1 to 6553`,
		"--peer 127.0.0.1:": `--peer is "127.0.0.1:": the port behind its colon is ` +
			`missing`,
		"--client https://a:1":        "TLS is not switched on",
		"--client a:1,":               `--client is "a:1,": it must be host:port`,
		"--client a:1,b:2 --peer b:2": "--client and --peer are both b:2",
		"--peer 2380":                 "write 127.0.0.1:2380, or :2380",
		"--client ::1:2379":           "write [::1]:2379",
		"--initial-cluster a=x:1":     `initial-cluster: it does not name this node, "default"`,
		"--initial-cluster a":         `--initial-cluster is "a": "a" is not name=host:port`,
		"--split-at a,%zz":            `--split-at is "a,%zz": "%zz" is not percent-encoded`,
		"--split-at a,,b":             `--split-at is "a,,b": an empty key parts nothing`,
		`--split-at "a","b"`:          "write a, or %22a%22 if they belong to the key",
		"--split-at b,a":              `split-at: key "a" does not come after "b"`,
		"--split-at b --replicas -1":  "replicas: -1, need at least 1",
		"--initial-shards 3 --split-at b": "split-at: 1 keys part the key space into 2 shards, " +
			"but initial-shards is 3",
		"--initial-shards 50000":              "initial-shards: 50000 is outside 1 to 10000",
		"--max-request-bytes 1":               "it must be from 1024 to 33554432",
		"--request-timeout 1h":                "request-timeout: 1h0m0s is outside 1ms to 10m0s",
		"--name=":                             `name: "" must be 1 to 64 letters`,
		"--name ../x":                         `name: "../x" must be 1 to 64 letters`,
		"--initial-cluster default=a:1,é=b:1": `initial-cluster: "é" must be 1 to 64 letters`,
		"--initial-cluster a=a:1,a=b:1":       `the name "a" is given twice`,
		"--initial-cluster default=a:1,b=a:1": "have the same address a:1",
	} {
		_, problems := load(t, strings.Fields(args), nil, "")
		if !strings.Contains(problems, want) {
			t.Errorf("%s: %q does not say %q", args, problems, want)
		}
	}
}

func TestAutoCompactionSettings(t *testing.T) {
	for _, c := range []struct {
		mode, retention string
		want            control.AutoCompaction
		problem         string
	}{
		{"periodic", "0", control.AutoCompaction{}, ""},
		{"periodic", "2", control.AutoCompaction{Retention: 2 * time.Hour}, ""},
		{"periodic", "30m", control.AutoCompaction{Retention: 30 * time.Minute}, ""},
		{"periodic", "0s", control.AutoCompaction{}, ""},
		{"revision", "0", control.AutoCompaction{}, ""},
		{"revision", "1000", control.AutoCompaction{Revisions: 1000}, ""},
		{"periodic", "10ms", control.AutoCompaction{}, "10ms, it must be from 1s to 366 days"},
		{"periodic", "-1", control.AutoCompaction{}, "-1h0m0s, it must be from 1s to 366 days"},
		{"periodic", "99999999999", control.AutoCompaction{}, "it must be from 1s to 366 days"},
		{"periodic", "long", control.AutoCompaction{}, `"long", it must be an age like 30m`},
		{"revision", "1h", control.AutoCompaction{}, `"1h", it must be a number of revisions`},
		{"revision", "-5", control.AutoCompaction{}, `"-5", it must be a number of revisions`},
		{"revision", "9999999999999999", control.AutoCompaction{}, "revisions are outside 0 to"},
	} {
		config, problems := load(t, []string{
			"--auto-compaction-mode", c.mode, "--auto-compaction-retention", c.retention,
		}, nil, "")
		if c.problem != "" {
			if !strings.Contains(problems, "auto-compaction-retention") ||
				!strings.Contains(problems, c.problem) {
				t.Errorf("%s %s: the problem is %q, want %q", c.mode, c.retention, problems,
					c.problem)
			}
			continue
		}
		if got := config.Node.AutoCompaction; problems != "" || got != c.want {
			t.Errorf("%s %s: %+v, want %+v; %s", c.mode, c.retention, got, c.want, problems)
		}
	}
}
