package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestTheChartKeepsTheMajority runs the command lines of the pods and of the job, in the order of
// Kubernetes. Like Argo CD, it renders the chart without lookup.
func TestTheChartKeepsTheMajority(t *testing.T) {
	job := commandLine(t, render(t, "--show-only", "templates/prepare.yaml"))
	p := newPods(t, commandLine(t, render(t)), "a", "a", "b", "c", "")
	for i := range 3 {
		p.start(i, "new")
	}
	p.await("three nodes", func() bool { return p.areReady(3) })

	// Status warns until replicas have left the zone a, which has two of three.
	p.start(3, "existing")
	p.start(4, "existing")
	p.await("five nodes, spread over zones", func() bool {
		out, _ := p.run(0, "status")
		return p.areReady(5) && strings.HasPrefix(out, "all is well")
	})
	if out, err := p.run(0, job...); err != nil {
		t.Fatalf("from five pods to three: %v\n%s", err, out)
	}
	p.kill(3)
	p.kill(4)
	p.await("three nodes", func() bool { return p.areReady(3) })

	// With a pod down, the job refuses. A pod that is deleted all the same serves on.
	p.kill(0)
	p.await("a refusal", func() bool {
		out, err := p.run(1, job...)
		if err == nil {
			t.Fatalf("the job allows an update with a pod down:\n%s", out)
		}
		return strings.Contains(out, "miruvor-0 is down")
	})
	if err := p.running[2].Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.await("a pod that waits", func() bool { return strings.Contains(p.log(2), "no majority") })
	if out, err := p.run(2, "put", "k", "v", "--timeout=1m"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p.start(0, "existing")
	p.awaitStopped(2)
	p.await("pod 0", func() bool { return strings.Contains(p.log(0), "is ready") })

	// Uninstalling deletes all pods, and none waits for another.
	for i := range 2 {
		_ = p.running[i].Process.Signal(syscall.SIGTERM)
	}
	p.awaitStopped(0)
	p.awaitStopped(1)
}

func TestTheChartNeedsZoneLabels(t *testing.T) {
	render(t, "--kube-version=1.34.0")
	render(t, "--kube-version=v1.35.0-gke.1", "--set=replicas=5")
	render(t, "--kube-version=1.34.0", "--set=replicas=5,settings.replicas=5")
	render(t, "--kube-version=1.34.0", "--set=replicas=5,spread.skipZoneCheck=true")
	refuses(t, "do not know their zone", "--kube-version=1.34.0", "--set=replicas=5")
}

// refuses checks that Helm fails on the chart, with a part of the message.
func refuses(t *testing.T, message string, flags ...string) {
	t.Helper()
	args := append([]string{"template", "miruvor", chartDir, "--namespace", "db"}, flags...)
	out, err := exec.Command(require(t, "helm"), args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), message) {
		t.Errorf("%v: %v\n%s", flags, err, out)
	}
}

func TestTheChartRefusesUnsafeValues(t *testing.T) {
	render(t, "--set=service.type=NodePort,tls.secret=certs")
	refuses(t, "set tls.secret", "--set=service.type=NodePort")
	refuses(t, "follow.userSecret", "--set=settings.follow-user=root:pw")
	refuses(t, "3 nodes have founded", "--set=initialReplicas=1", "--is-upgrade",
		"--dry-run=server", "--disable-openapi-validation",
		"--kubeconfig", fakeKubernetes(t, 3, 3, "new"))
}

// TestTheChartLooksAtTheRelease upgrades to three pods.
func TestTheChartLooksAtTheRelease(t *testing.T) {
	for _, test := range []struct {
		pods, ready      int
		state, wantState string
		wantJob          bool
	}{
		{3, 2, "new", "existing", true},
		{3, 0, "new", "new", false}, // the installation has failed
		{3, 0, "existing", "existing", false},
		{5, 0, "existing", "existing", true},
	} {
		rendered := render(t, "--is-upgrade", "--dry-run=server", "--disable-openapi-validation",
			"--kubeconfig", fakeKubernetes(t, test.pods, test.ready, test.state))
		if !strings.Contains(rendered, "  state: "+test.wantState) ||
			strings.Contains(rendered, "kind: Job") != test.wantJob {
			t.Errorf("%+v:\n%s", test, rendered)
		}
	}
}

// TestTheChartRestoresOnce leaves restore in the values.
func TestTheChartRestoresOnce(t *testing.T) {
	upgrade := func(ready int, state string) []string {
		return []string{
			"--is-upgrade", "--dry-run=server", "--disable-openapi-validation",
			"--kubeconfig", fakeKubernetes(t, 3, ready, state),
		}
	}
	for _, test := range []struct {
		name     string
		flags    []string
		restores bool
	}{
		{"install", nil, true},
		{"no pod was ever ready", upgrade(0, "new"), true},
		{"ready", upgrade(3, "new"), false},
		{"all volumes are lost", upgrade(0, "existing"), false},
		{"on purpose", append(upgrade(0, "existing"), "--set=initialClusterState=new"), true},
		{"grown, without lookup", []string{
			"--set=initialClusterState=existing,replicas=5,settings.replicas=5",
		}, false},
	} {
		rendered := render(t, append(test.flags, "--set=restore=s3://b/p,restoreKeySecret=key")...)
		for _, part := range []string{
			"initContainers:", "secretName: key", "--bump-revision=auto\n",
		} {
			if strings.Contains(rendered, part) != test.restores {
				t.Errorf("%s: has %q: %t", test.name, part, !test.restores)
			}
		}
	}
}

// fakeKubernetes serves what the chart looks up, and returns the path of a kubeconfig.
func fakeKubernetes(t *testing.T, pods, ready int, state string) string {
	answers := map[string]string{
		"/version": `{"major":"1","minor":"35","gitVersion":"v1.35.0"}`,
		"/api":     `{"versions":["v1"]}`,
		"/api/v1/namespaces/db/configmaps/miruvor-state": fmt.Sprintf(
			`{"apiVersion":"v1","kind":"ConfigMap","data":{"state":%q}}`, state),
		"/apis/apps/v1/namespaces/db/statefulsets/miruvor": fmt.Sprintf(
			`{"apiVersion":"apps/v1","kind":"StatefulSet","spec":{"replicas":%d,"template":`+
				`{"spec":{"containers":[{"args":["--initial-cluster=a=a,b=b,c=c"]}]}}},`+
				`"status":{"readyReplicas":%d}}`, pods, ready),
		"/api/v1": `{"resources":[{"name":"configmaps","kind":"ConfigMap","namespaced":true},` +
			`{"name":"services","kind":"Service","namespaced":true}]}`,
	}
	var groups []string
	for group, kind := range map[string]string{
		"apps": "StatefulSet", "policy": "PodDisruptionBudget",
		"networking.k8s.io": "NetworkPolicy",
	} {
		groups = append(groups, fmt.Sprintf(
			`{"name":%q,"versions":[{"groupVersion":"%[1]s/v1","version":"v1"}]}`, group))
		answers["/apis/"+group+"/v1"] = fmt.Sprintf(
			`{"resources":[{"name":"%ss","kind":%q,"namespaced":true}]}`,
			strings.ToLower(kind), kind)
	}
	answers["/apis"] = `{"groups":[` + strings.Join(groups, ",") + `]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if answers[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, answers[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	t.Setenv("KUBECACHEDIR", t.TempDir())
	path := filepath.Join(t.TempDir(), "config")
	config := fmt.Appendf(nil, "clusters: [{name: c, cluster: {server: %q}}]\n"+
		"contexts: [{name: c, context: {cluster: c}}]\ncurrent-context: c\n", server.URL)
	if err := os.WriteFile(path, config, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
