package server_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// issue makes an authority, and a server's certificate that it has signed.
func issue(t *testing.T, lifetime time.Duration) (authority []byte, server certs.Files) {
	dir := t.TempDir()
	ca := certs.Files{Cert: filepath.Join(dir, "ca.crt"), Key: filepath.Join(dir, "ca.key")}
	server = certs.Files{Cert: filepath.Join(dir, "a.crt"), Key: filepath.Join(dir, "a.key")}
	must(0, certs.MakeAuthority(ca, certs.Request{Name: "ca", Lifetime: certs.Year}))
	request := certs.Request{Name: "a", Hosts: []string{"127.0.0.1"}, Lifetime: lifetime}
	must(0, certs.Make(server, must(certs.LoadSigner(ca)), request))
	return must(os.ReadFile(ca.Cert)), server
}

// The open connection still works when the two sides no longer agree on the authority.
func TestStandbyReadsItsAuthorityAgain(t *testing.T) {
	virtual.Test(t, testStandbyReadsItsAuthorityAgain)
}

func testStandbyReadsItsAuthorityAgain(t *testing.T) {
	a, b := tenantHost{cluster: newCluster(t, "a")}, tenantHost{cluster: newCluster(t, "b")}
	b.config.FollowCerts.Authority = filepath.Join(t.TempDir(), "ca.crt")
	changeAuthority := func() {
		var authority []byte
		authority, a.config.ClientCerts = issue(t, time.Hour)
		must(0, os.WriteFile(b.config.FollowCerts.Authority, authority, 0o600))
	}
	changeAuthority()
	b.follows(a.start()).start()
	b.awaitPromotable()
	changeAuthority()
	b.awaitObstacle("could not connect again")
	a.stop()
	a.start()
	b.awaitPromotable()
}

func TestStandbyReadsItsUserAgain(t *testing.T) { virtual.Test(t, testStandbyReadsItsUserAgain) }

func testStandbyReadsItsUserAgain(t *testing.T) {
	a, b := newTenantHost(t, "a"), tenantHost{cluster: newCluster(t, "b")}
	b.config.FollowUserFile = filepath.Join(t.TempDir(), "user")
	write := func(password string) {
		must(0, os.WriteFile(b.config.FollowUserFile, []byte("root:"+password+"\n"), 0o600))
	}
	write(hostPassword)
	b.follows(a.cluster).start()
	b.awaitPromotable()
	write("mistyped")
	b.awaitObstacle("could not connect again")
	b.awaitFinding(verdict.FollowInterrupted)
	write(hostPassword)
	b.awaitPromotable()
	b.awaitAllWell()
}

// A new file ends the findings of a certificate without a restart, also after its expiry.
func TestNewCertificateEndsItsFindings(t *testing.T) {
	virtual.Test(t, testNewCertificateEndsItsFindings)
}

func testNewCertificateEndsItsFindings(t *testing.T) {
	const short = 10 * time.Second // which outlasts the pause between two reads of the files
	a := newCluster(t, "a")
	_, a.config.ClientCerts = issue(t, short)
	replace := func(lifetime time.Duration) {
		_, next := issue(t, lifetime)
		must(0, os.Rename(next.Cert, a.config.ClientCerts.Cert))
		must(0, os.Rename(next.Key, a.config.ClientCerts.Key))
	}
	a.start().awaitFinding(verdict.CertificateDue)
	replace(certs.Year / 2)
	a.awaitAllWell()
	replace(short)
	a.awaitFinding(verdict.CertificateExpired)
	replace(certs.Year / 2)
	a.awaitAllWell()
}
