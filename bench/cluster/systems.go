package cluster

import (
	"cmp"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// Etcd is etcd's server; Binary is bench/etcdserver, or a released etcd.
type Etcd struct {
	Binary string
	Flags  []string // further ones
	TLS    *TLS     // nil without
}

// Name is etcd.
func (Etcd) Name() string { return "etcd" }

// Command has addresses and a directory.
func (e Etcd) Command(m Member, all []Member) *exec.Cmd {
	scheme := "http://"
	if e.TLS != nil {
		scheme = "https://"
	}
	peers := make([]string, len(all))
	for i, other := range all {
		peers[i] = other.Name + "=" + scheme + other.advertised()
	}
	args := []string{
		"--name", m.Name, "--data-dir", m.Dir,
		"--listen-client-urls", scheme + m.Client, "--advertise-client-urls", scheme + m.Client,
		"--listen-peer-urls", scheme + m.Peer,
		"--initial-advertise-peer-urls", scheme + m.advertised(),
		"--initial-cluster", strings.Join(peers, ","),
	}
	if t := e.TLS; t != nil {
		args = append(args, "--cert-file", t.Cert, "--key-file", t.Key,
			"--peer-cert-file", t.Cert, "--peer-key-file", t.Key, "--peer-trusted-ca-file", t.Authority,
			"--peer-client-cert-auth")
		if t.Mutual {
			args = append(args, "--client-cert-auth", "--trusted-ca-file", t.Authority)
		}
	}
	return exec.Command(e.Binary, append(args, e.Flags...)...)
}

// DropIn is miruvor etcd, with the flags of an Etcd whose Binary is Miruvor's.
type DropIn struct{ Etcd }

// Name is miruvor etcd.
func (DropIn) Name() string { return "miruvor etcd" }

// Command has addresses and a directory.
func (d DropIn) Command(m Member, all []Member) *exec.Cmd {
	cmd := d.Etcd.Command(m, all)
	cmd.Args = slices.Insert(cmd.Args, 1, "etcd")
	return cmd
}

// Miruvor is what this repository builds. SplitAt are the keys that part its shards.
type Miruvor struct {
	// Title tells it from others with other flags; it is "miruvor" if empty.
	Title   string
	Binary  string
	SplitAt []string
	Flags   []string // further ones
	TLS     *TLS     // nil without
}

// Name is miruvor, or what tells it from others.
func (v Miruvor) Name() string { return cmp.Or(v.Title, "miruvor") }

// Command has addresses, a directory and shards.
func (v Miruvor) Command(m Member, all []Member) *exec.Cmd {
	members := make([]string, len(all))
	for i, other := range all {
		members[i] = other.Name + "=" + other.advertised()
	}
	args := []string{
		"start", "--name", m.Name, "--data", m.Dir, "--client", m.Client, "--peer", m.Peer,
		"--initial-cluster", strings.Join(members, ","),
		"--initial-shards", strconv.Itoa(len(v.SplitAt) + 1),
	}
	if m.Link != "" {
		args = append(args, "--advertise-peer", m.Link)
	}
	if len(v.SplitAt) > 0 {
		args = append(args, "--split-at", strings.Join(v.SplitAt, ","))
	}
	if t := v.TLS; t != nil {
		args = append(args, "--cert-file", t.Cert, "--key-file", t.Key, "--peer-ca-file", t.Authority)
		if t.Mutual {
			args = append(args, "--client-cert-required", "--client-ca-file", t.Authority)
		}
	}
	return exec.Command(v.Binary, append(args, v.Flags...)...)
}
