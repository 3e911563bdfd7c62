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
	apiServer, err := exec.LookPath("kube-apiserver")
	if err != nil {
		t.Skip(err)
	}
	t.Setenv("TEST_ASSET_KUBE_APISERVER", apiServer)
	t.Setenv("TEST_ASSET_ETCD", buildAsEtcd(t))
	env := &envtest.Environment{
		UseExistingCluster: new(false), AttachControlPlaneOutput: testing.Verbose(),
		ControlPlaneStartTimeout: 2 * time.Minute, ControlPlaneStopTimeout: 2 * time.Minute,
	}
	// Without this the API server needs a default route.
	env.ControlPlane.GetAPIServer().Configure().
		Set("advertise-address", "127.0.0.1").Set("endpoint-reconciler-type", "none")
	config, err := env.Start()
	check(t, err)
	t.Cleanup(func() { check(t, env.Stop()) })
	clients, err := kubernetes.NewForConfig(config)
	check(t, err)
	return clients
}

func buildAsEtcd(t *testing.T) string {
	etcd := filepath.Join(t.TempDir(), "etcd")
	cmd := exec.Command("go", "-C", "../..", "build", "-o", etcd, ".")
	if program := os.Getenv("MIRUVOR"); program != "" {
		cmd = exec.Command("cp", program, etcd)
	}
	cmd.Stderr = t.Output()
	check(t, cmd.Run())
	return etcd
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
