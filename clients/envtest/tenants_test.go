package envtest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestTenants runs three API servers on one cluster, each with /registry and its own compactor.
// Two compact every second, and notice nothing while the third is rewound.
func TestTenants(t *testing.T) {
	newAPIServer(t) // it may skip the test
	h := startHost(t)
	rewound := h.addAPIServer("a", "1h")
	others := []*apiServer{h.addAPIServer("b", "1s"), h.addAPIServer("c", "1s")}
	var checks []func()
	rewound.stopWriting()
	past := rewound.create("kept")
	rewound.create("mistake")
	check(t, rewound.objects.Delete(t.Context(), "kept", metav1.DeleteOptions{}))
	for _, s := range others {
		own := s.create("mistake")
		s.awaitWrites(1)
		await(t, "a compaction", func() bool {
			_, err := s.objects.List(t.Context(), metav1.ListOptions{
				ResourceVersion: own, ResourceVersionMatch: metav1.ResourceVersionMatchExact,
			})
			return apierrors.IsResourceExpired(err)
		})
		checks = append(checks, s.watch(s), s.watchMetrics())
	}

	h.run("tenant rewind a --yes --to " + past)
	await(t, "the earlier state in the watch cache", func() bool {
		return rewound.has("kept") && !rewound.has("mistake")
	})
	rewound.create("mistake")
	for _, s := range others {
		if s.awaitWrites(100); !s.has("mistake") || s.has("kept") || s.has(rewound.counter) {
			t.Errorf("the server of %s has objects of another tenant, or lacks its own", s.counter)
		}
	}
	for _, verify := range checks {
		verify()
	}
}

// host is a cluster whose users sign in by certificate.
type host struct {
	t *testing.T
	*store
	program, certs string
}

func startHost(t *testing.T) *host {
	h := &host{t: t, store: new(store), program: buildMiruvor(t, "miruvor"), certs: t.TempDir()}
	h.run("cert authority", "cert node node", "cert client root")
	h.store = startStore(t, []string{
		h.program, "etcd", "--cert-file", h.file("node.crt"), "--key-file", h.file("node.key"),
		"--trusted-ca-file", h.file("ca.crt"), "--client-cert-auth",
	})
	h.run("user add root --role root --no-password", "auth enable")
	return h
}

func (h *host) file(name string) string { return filepath.Join(h.certs, name) }

// run runs commands of miruvor as root.
func (h *host) run(lines ...string) {
	for _, line := range lines {
		cmd := exec.Command(h.program, strings.Fields(line)...)
		cmd.Dir, cmd.Env = h.certs, append(cmd.Environ(), "MIRUVOR_ENDPOINTS="+h.urls,
			"MIRUVOR_CACERT=ca.crt", "MIRUVOR_CERT=root.crt", "MIRUVOR_KEY=root.key")
		if out, err := cmd.CombinedOutput(); err != nil {
			h.t.Fatalf("miruvor %s: %v\n%s", line, err, out)
		}
	}
}

func (h *host) addAPIServer(name, compactEvery string) *apiServer {
	h.run("cert client "+name, "user add --no-password "+name,
		fmt.Sprintf("tenant create %s --for %[1]s", name))
	s := &apiServer{t: h.t, server: newAPIServer(h.t)}
	s.server.Configure().Set("etcd-compaction-interval", compactEvery).
		Set("etcd-cafile", h.file("ca.crt")).
		Set("etcd-certfile", h.file(name+".crt")).Set("etcd-keyfile", h.file(name+".key"))
	s.start(h.store)
	return s
}

// create creates a ConfigMap, and returns its revision.
func (s *apiServer) create(name string) string {
	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
	object, err := s.objects.Create(s.t.Context(), object, metav1.CreateOptions{})
	check(s.t, err)
	return object.ResourceVersion
}

// has reports whether the watch cache has a ConfigMap.
func (s *apiServer) has(name string) bool {
	_, err := s.objects.Get(s.t.Context(), name, metav1.GetOptions{ResourceVersion: "0"})
	if !apierrors.IsNotFound(err) {
		check(s.t, err)
	}
	return err == nil
}
