package envtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// TestUndo deletes a namespace under a controller manager, and brings it back by the guide: from
// the cluster's history, and then from the backups. Another namespace keeps its newer writes.
func TestUndo(t *testing.T) {
	p := &plane{apiServer: &apiServer{t: t, server: newAPIServer(t)}}
	p.miruvor = buildMiruvor(t, "miruvor")
	p.store = startStore(t, []string{p.miruvor, "etcd"}, "MIRUVOR_BACKUP_TO="+t.TempDir(),
		"MIRUVOR_BACKUP_EVERY=3s", "MIRUVOR_BACKUP_HISTORY=true")
	p.start(p.store)
	p.stopWriting()
	p.startControllers()
	p.deploy("shop")
	p.deploy("blog")
	await(t, "the first backup", func() bool { return p.lastBackup() > 0 })
	for i, compacts := range []bool{false, true} {
		want, before := p.objectsOf("shop"), p.revision()
		namespaces := p.clients.CoreV1().Namespaces()
		check(t, namespaces.Delete(t.Context(), "shop", metav1.DeleteOptions{}))
		p.addConfigMap("blog", fmt.Sprint("newer-", i))
		await(t, "the end of the namespace", func() bool {
			_, err := namespaces.Get(t.Context(), "shop", metav1.GetOptions{})
			return apierrors.IsNotFound(err)
		})
		others := p.objectsOf("blog")
		if now := p.revision(); compacts {
			await(t, "the backups", func() bool { return p.lastBackup() >= now })
			p.run("compact", fmt.Sprint(now))
		}
		out := p.run("undo", fmt.Sprint(before+1, ".."), "--yes",
			"--match", "/registry/namespaces/shop", "--match", "/registry/**/shop/*")
		if t.Log(out); strings.Contains(out, "reading the backups") != compacts {
			t.Errorf("after a compaction: %v", compacts)
		}
		p.awaitControllers()
		p.awaitPods("shop")
		if got := p.objectsOf("shop"); got != want {
			t.Fatalf("shop has\n%s\nand had\n%s", got, want)
		}
		if got := p.objectsOf("blog"); got != others {
			t.Fatalf("blog has\n%s\nand had\n%s", got, others)
		}
	}
}

// plane is an API server with a controller manager.
type plane struct {
	*apiServer
	miruvor string
	store   *store
}

func (p *plane) run(args ...string) string {
	p.t.Helper()
	args = append(args, "--endpoints", p.store.urls)
	out, err := exec.Command(p.miruvor, args...).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

var revisionMember = regexp.MustCompile(`"revision":(\d+)`)

func (p *plane) highestRevision(args ...string) (highest int) {
	for _, found := range revisionMember.FindAllStringSubmatch(p.run(args...), -1) {
		revision, _ := strconv.Atoi(found[1])
		highest = max(highest, revision)
	}
	return highest
}

func (p *plane) revision() int { return p.highestRevision("put", "/test", "", "--json") }

// lastBackup returns the revision of the backup before the newest: the changes up to it are saved.
func (p *plane) lastBackup() int {
	found := revisionMember.FindAllStringSubmatch(p.run("backup", "list", "--json"), -1)
	if len(found) < 2 {
		return 0
	}
	revision, _ := strconv.Atoi(found[len(found)-2][1])
	return revision
}

func (p *plane) startControllers() {
	t := p.t
	path, err := exec.LookPath("kube-controller-manager")
	if err != nil {
		t.Skip(err)
	}
	user, err := (&envtest.ControlPlane{APIServer: p.server}).AddUser(
		envtest.User{Name: "controllers", Groups: []string{"system:masters"}}, nil)
	check(t, err)
	config, err := user.KubeConfig()
	check(t, err)
	file := filepath.Join(t.TempDir(), "kubeconfig")
	check(t, os.WriteFile(file, config, 0o600))
	cmd := exec.Command(path, "--kubeconfig", file, "--leader-elect=false", "--secure-port=0",
		"--kube-api-qps=500", "--kube-api-burst=500",
		"--controllers=namespace,garbagecollector,deployment,replicaset,serviceaccount")
	check(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
}

// deploy creates a namespace with a ConfigMap and a Deployment, and waits for its pods.
func (p *plane) deploy(name string) {
	t, core, labels := p.t, p.clients.CoreV1(), map[string]string{"app": "web"}
	_, err := core.Namespaces().Create(t.Context(),
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	check(t, err)
	p.addConfigMap(name, "shop") // the patterns must not take it for the namespace
	_, err = p.clients.AppsV1().Deployments(name).Create(t.Context(), &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: appsv1.DeploymentSpec{
			Replicas: new(int32(2)), Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec: corev1.PodSpec{
					Containers: []corev1.Container{{Name: "web", Image: "web"}},
				},
			},
		},
	}, metav1.CreateOptions{})
	check(t, err)
	p.awaitPods(name)
}

// awaitPods does not compare them: controllers that see a pod and its owner in the wrong order
// replace it.
func (p *plane) awaitPods(namespace string) {
	await(p.t, "the pods", func() bool {
		pods, err := p.clients.CoreV1().Pods(namespace).List(p.t.Context(), metav1.ListOptions{})
		return err == nil && len(pods.Items) == 2
	})
}

func (p *plane) addConfigMap(namespace, name string, owners ...metav1.OwnerReference) {
	_, err := p.clients.CoreV1().ConfigMaps(namespace).Create(p.t.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: owners},
	}, metav1.CreateOptions{})
	check(p.t, err)
}

// awaitControllers returns once they have done work that came after the undo: the garbage collector
// deletes an orphan, and the namespace controller an empty namespace, for which it takes seconds.
func (p *plane) awaitControllers() {
	t, core := p.t, p.clients.CoreV1()
	p.addConfigMap("shop", "orphan", metav1.OwnerReference{
		APIVersion: "v1", Kind: "ConfigMap", Name: "gone", UID: types.UID("gone"),
	})
	_, err := core.Namespaces().Create(t.Context(),
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "empty"}}, metav1.CreateOptions{})
	check(t, err)
	check(t, core.Namespaces().Delete(t.Context(), "empty", metav1.DeleteOptions{}))
	await(t, "the controllers", func() bool {
		_, orphan := core.ConfigMaps("shop").Get(t.Context(), "orphan", metav1.GetOptions{})
		_, empty := core.Namespaces().Get(t.Context(), "empty", metav1.GetOptions{})
		return apierrors.IsNotFound(orphan) && apierrors.IsNotFound(empty)
	})
}

// objectsOf returns the phase of a namespace, and the names and UIDs of objects without owners.
func (p *plane) objectsOf(name string) string {
	t, core, all := p.t, p.clients.CoreV1(), metav1.ListOptions{}
	namespace, err := core.Namespaces().Get(t.Context(), name, metav1.GetOptions{})
	check(t, err)
	lines := []string{fmt.Sprint(namespace.UID, " ", namespace.Status.Phase)}
	add := func(o metav1.ObjectMeta) {
		lines = append(lines, fmt.Sprint(o.Name, " ", o.UID, " ", o.DeletionTimestamp))
	}
	maps, err := core.ConfigMaps(name).List(t.Context(), all)
	check(t, err)
	for _, o := range maps.Items {
		add(o.ObjectMeta)
	}
	deployments, err := p.clients.AppsV1().Deployments(name).List(t.Context(), all)
	check(t, err)
	for _, o := range deployments.Items {
		add(o.ObjectMeta)
	}
	return strings.Join(lines, "\n")
}
