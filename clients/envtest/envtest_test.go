package envtest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

func TestObjectLifecycle(t *testing.T) {
	objects := startControlPlane(t).CoreV1().ConfigMaps(metav1.NamespaceDefault)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	list, err := objects.List(ctx, metav1.ListOptions{})
	check(t, err)
	events, err := objects.Watch(ctx, metav1.ListOptions{ResourceVersion: list.ResourceVersion})
	check(t, err)
	defer events.Stop()

	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "settings"}}
	object, err = objects.Create(ctx, object, metav1.CreateOptions{})
	check(t, err)
	object.Data = map[string]string{"color": "green"}
	_, err = objects.Update(ctx, object, metav1.UpdateOptions{})
	check(t, err)
	if _, err := objects.Update(ctx, object, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
		t.Errorf("an update of an old version gives %v, want a conflict", err)
	}
	check(t, objects.Delete(ctx, object.Name, metav1.DeleteOptions{}))

	for _, want := range []watch.EventType{watch.Added, watch.Modified, watch.Deleted} {
		if got := <-events.ResultChan(); got.Type != want {
			t.Fatalf("the watch gives %v, want %s", got, want)
		}
	}
}

// startControlPlane starts the servers. etcd's flags are envtest's defaults.
func startControlPlane(t *testing.T) *kubernetes.Clientset {
	server := newAPIServer(t)
	t.Setenv("TEST_ASSET_ETCD", buildMiruvor(t, "etcd"))
	env := &envtest.Environment{
		UseExistingCluster: new(false), AttachControlPlaneOutput: testing.Verbose(),
		ControlPlaneStartTimeout: 2 * time.Minute, ControlPlaneStopTimeout: 2 * time.Minute,
	}
	env.ControlPlane.APIServer = server
	config, err := env.Start()
	check(t, err)
	t.Cleanup(func() { check(t, env.Stop()) })
	clients, err := kubernetes.NewForConfig(config)
	check(t, err)
	return clients
}

func newAPIServer(t *testing.T) *envtest.APIServer {
	path, err := exec.LookPath("kube-apiserver")
	if err != nil {
		t.Skip(err)
	}
	t.Setenv("TEST_ASSET_KUBE_APISERVER", path)
	server := &envtest.APIServer{Path: path}
	// Without this it needs a default route.
	server.Configure().Set("advertise-address", "127.0.0.1").Set("endpoint-reconciler-type", "none")
	return server
}

func buildMiruvor(t *testing.T, name string) string { return build(t, name, "MIRUVOR", "../..") }

// build returns the path of a program: a copy of the one in a variable, or else built from dir.
func build(t *testing.T, name, variable, dir string) string {
	path := filepath.Join(t.TempDir(), name)
	cmd := exec.Command("go", "-C", dir, "build", "-o", path, ".")
	if program := os.Getenv(variable); program != "" {
		cmd = exec.Command("cp", program, path)
	}
	cmd.Stderr = t.Output()
	check(t, cmd.Run())
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
