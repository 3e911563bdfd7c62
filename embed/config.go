package embed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
)

// Config has the settings of a server. Only Dir or InMemory is required. What it lacks has the
// default of miruvor start.
//
// An address is host:port, a URL such as http://host:port, or a host alone, which gets port 2379
// for clients and 2380 for peers.
type Config struct {
	// Dir is the data directory. It is created if it is missing.
	Dir string
	// InMemory keeps all data in memory instead, until Close.
	InMemory bool
	// Name must be unique in the cluster. The default is "default".
	Name string

	// ClientAddr and PeerAddr are where the server listens for clients and for other nodes. Port 0
	// picks a free port, and for PeerAddr that of the last start in Dir if it is still free. The
	// default is 127.0.0.1:0, or for PeerAddr the node's address in InitialCluster.
	ClientAddr, PeerAddr string
	// PeerListener replaces PeerAddr, for callers that need the address before Start. The server
	// closes it, also if Start fails.
	PeerListener net.Listener
	// AdvertiseClientAddr and AdvertisePeerAddr are where others reach the server, if that is not
	// where it listens.
	AdvertiseClientAddr, AdvertisePeerAddr string

	// InitialCluster maps the names of all nodes of a new cluster to their peer addresses. Without
	// it and Join, the server is a cluster of one.
	InitialCluster map[string]string
	// Join has peer addresses of a running cluster, which a node without data joins.
	Join []string
	// InitialShards is the number of shards of a new cluster. The default is 1.
	InitialShards int

	// CertFile and KeyFile enable TLS for clients. With ClientCAFile, each client needs a
	// certificate of that CA. PeerCAFile enables mutual TLS between nodes, which show CertFile.
	// All are PEM files, and are reloaded when they change.
	CertFile, KeyFile, ClientCAFile, PeerCAFile string

	// Retention is how long old revisions are kept. With 0 they stay until a client compacts.
	Retention time.Duration
	// MemoryBytes is the budget by which caches and buffers are sized, and no hard limit. It is at
	// least 64 MiB. With 0 the caches take up to 320 MiB, however much memory the host has.
	MemoryBytes int64
	// Logger gets the server's log; nil discards it. It should not block.
	Logger *slog.Logger
}

const (
	anyPort        = "127.0.0.1:0"
	memoryBytesMin = 64 << 20
)

// open binds the ports, and resolves the settings with the bound addresses. After an error the
// caller closes the listeners.
func (c Config) open() (r *config.Resolved, l server.Listeners, err error) {
	l.Peer = c.PeerListener
	s, err := c.settings()
	if err = errors.Join(c.check(), err); err != nil {
		return nil, l, err
	}
	if l.Peer == nil {
		l.Peer, err = bind("peer", &s.Peer, notation.PeerPort, lastPeerPort(c.Dir))
	} else {
		s.Peer = l.Peer.Addr().String()
	}
	client, clientErr := bind("client", &s.Client, notation.ClientPort, 0)
	l.Clients = []net.Listener{client}
	if err := errors.Join(clientErr, err); err != nil {
		return nil, l, err
	}
	if r, err = s.Resolve(); err != nil {
		return nil, l, err
	}
	n := &r.Node
	n.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler)).With("node", n.Name)
	n.MemoryBytes, n.RecoverPanics, n.Dir = c.MemoryBytes, true, ""
	if !c.InMemory {
		n.Dir, err = canonical(c.Dir)
	}
	return r, l, err
}

// check refuses what package config can't know.
func (c Config) check() error {
	switch {
	case c.InMemory == (c.Dir != ""):
		return errors.New("set either Dir or InMemory")
	case c.PeerListener != nil && c.PeerAddr != "":
		return errors.New("PeerAddr and PeerListener exclude each other")
	case c.MemoryBytes != 0 && c.MemoryBytes < memoryBytesMin:
		return fmt.Errorf("MemoryBytes is %d, it must be 0 or at least 64 MiB", c.MemoryBytes)
	case slices.Contains(c.Join, ""):
		return errors.New("an address in Join is empty")
	case c.PeerCAFile != "" && c.CertFile == "":
		return errors.New("PeerCAFile needs CertFile and KeyFile")
	}
	return nil
}

func (c Config) settings() (config.Config, error) {
	s := config.Default()
	s.Name, s.Unnamed, s.Dir = cmp.Or(c.Name, s.Name), c.Name == "", c.Dir
	if c.InMemory {
		s.Durability = string(node.DurabilityMemory)
	}
	s.Client = cmp.Or(c.ClientAddr, anyPort)
	s.Peer = cmp.Or(c.PeerAddr, c.InitialCluster[s.Name], anyPort)
	s.AdvertiseClient, s.AdvertisePeer = c.AdvertiseClientAddr, c.AdvertisePeerAddr
	for _, name := range slices.Sorted(maps.Keys(c.InitialCluster)) {
		text := c.InitialCluster[name]
		address, err := notation.ParseAddress(text, notation.PeerPort)
		if err == nil && address.Secure && c.PeerCAFile == "" {
			err = errors.New("https:// needs PeerCAFile")
		}
		if err != nil {
			return s, fmt.Errorf("InitialCluster has %q for %s: %w", text, name, err)
		}
		s.InitialCluster = append(s.InitialCluster, node.Member{Name: name, Peer: address.String()})
	}
	s.Join, s.InitialShards = c.Join, cmp.Or(c.InitialShards, s.InitialShards)
	s.ClientCerts = certs.Files{Cert: c.CertFile, Key: c.KeyFile, Authority: c.ClientCAFile}
	s.ClientCertRequired, s.PeerCerts.Authority = c.ClientCAFile != "", c.PeerCAFile
	s.CompactionRetention = c.Retention.String()
	return s, nil
}

// canonical returns the absolute path of dir, without links. Within one process, the lock of a
// directory goes by its path.
func canonical(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		parent, err = canonical(parent)
		return filepath.Join(parent, filepath.Base(dir)), err
	}
	return resolved, err
}

// configError is an error that names the fields of Config in place of flags.
type configError struct{ error }

var (
	// A message names a flag with dashes, or at the start of a line without them.
	flagInError = regexp.MustCompile(`(?m)\B--[a-z-]+|^[a-z-]+`)
	fieldOfFlag = map[string]string{
		"name": "Name", "data": "Dir",
		"client": "ClientAddr", "advertise-client": "AdvertiseClientAddr",
		"peer": "PeerAddr", "advertise-peer": "AdvertisePeerAddr",
		"initial-cluster": "InitialCluster", "join": "Join", "initial-shards": "InitialShards",
		"cert-file": "CertFile", "key-file": "KeyFile", "client-ca-file": "ClientCAFile",
		"peer-ca-file": "PeerCAFile", "auto-compaction-retention": "Retention",
	}
)

func (e configError) Error() string {
	return flagInError.ReplaceAllStringFunc(e.error.Error(), func(flag string) string {
		return cmp.Or(fieldOfFlag[strings.TrimPrefix(flag, "--")], flag)
	})
}

func (e configError) Unwrap() error { return e.error }
