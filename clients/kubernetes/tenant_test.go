package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The tests run as testedUser, whose certificate is all that tells them from its neighbours.
const testedUser = "tested"

// certDir has the certificates of the cluster with tenants.
var certDir string

// runLines runs commands of miruvor in certDir.
func runLines(program string, flags []string, lines ...string) error {
	for _, line := range lines {
		cmd := exec.Command(program, append(strings.Fields(line), flags...)...)
		cmd.Dir = certDir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("miruvor %s: %w\n%s", line, err, out)
		}
	}
	return nil
}

func makeCerts(program, dir string) error {
	certDir = dir
	return runLines(program, nil, "cert authority", "cert node node", "cert client root",
		"cert client "+testedUser, "cert client busy")
}

// certsOf returns the files with which a user reaches an endpoint, none without TLS.
func certsOf(user, endpoint string) transport.TLSInfo {
	if certDir == "" || !strings.HasPrefix(endpoint, "https:") {
		return transport.TLSInfo{}
	}
	base := filepath.Join(certDir, user)
	return transport.TLSInfo{
		CertFile: base + ".crt", KeyFile: base + ".key",
		TrustedCAFile: filepath.Join(certDir, "ca.crt"),
	}
}

func tlsOf(user, endpoint string) *tls.Config {
	files := certsOf(user, endpoint)
	if files.Empty() {
		return nil
	}
	config, err := files.ClientConfig()
	if err != nil {
		panic(err) // makeCerts has written them
	}
	return config
}

func clientConfig(user string, endpoints ...string) clientv3.Config {
	return clientv3.Config{
		Endpoints: endpoints, DialTimeout: 10 * time.Second, TLS: tlsOf(user, endpoints[0]),
	}
}

// addTenants gives testedUser a tenant, and keeps another one and the default tenant busy.
func (c *cluster) addTenants(program string) error {
	lines := []string{"user add root --role root --no-password", "auth enable"}
	for _, user := range []string{"busy", testedUser} {
		lines = append(lines, "user add --no-password "+user, "tenant create "+user+" --for "+user)
	}
	err := runLines(program, []string{
		"--endpoints", c.endpoints[0], "--cacert=ca.crt", "--cert=root.crt", "--key=root.key",
	}, lines...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var neighbours sync.WaitGroup
	c.stopNeighbours = func() {
		cancel()
		neighbours.Wait()
	}
	for _, user := range []string{"root", "busy"} {
		client, err := clientv3.New(clientConfig(user, c.endpoints...))
		if err != nil {
			return err
		}
		if err := disturb(ctx, client); err != nil {
			return errors.Join(err, client.Close())
		}
		neighbours.Go(func() {
			for ; ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
				_ = disturb(ctx, client) // some tests kill nodes
			}
			_ = client.Close()
		})
	}
	return nil
}

// disturb does what no test would survive in its own store: it replaces all objects by one that
// can't be decoded, and compacts.
func disturb(ctx context.Context, client *clientv3.Client) error {
	if _, err := client.Delete(ctx, prefix, clientv3.WithPrefix()); err != nil {
		return err
	}
	put, err := client.Put(ctx, prefix+"test-ns/foo", "of a neighbour")
	if err == nil {
		_, err = client.Compact(ctx, put.Header.Revision)
	}
	return err
}
