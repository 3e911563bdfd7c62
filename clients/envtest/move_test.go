package envtest

import (
	"fmt"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// TestMove moves two API servers from three etcds to three Miruvors, one at a time, while each
// one that runs takes writes. No write may fail. Across the promotion, no watch may end or miss an
// event, and no watch cache may list again.
func TestMove(t *testing.T) {
	a, b := &apiServer{t: t, server: newAPIServer(t)}, &apiServer{t: t, server: newAPIServer(t)}
	both := []*apiServer{a, b}
	miruvor := buildMiruvor(t, "miruvor")
	source := startStore(t, []string{build(t, "etcd", "ETCD", "../../bench/etcdserver")})
	a.start(source)
	b.start(source)
	target := startStore(t, []string{miruvor, "etcd"}, "MIRUVOR_FOLLOW="+source.urls)
	promote := func(want string, flags ...string) {
		args := append([]string{"promote", "--endpoints", target.urls}, flags...)
		out, err := exec.Command(miruvor, args...).CombinedOutput()
		if t.Logf("miruvor promote %s\n%s", flags, out); !strings.Contains(string(out), want) {
			t.Fatalf("%q is missing: %v", want, err)
		}
	}
	a.stop()
	a.start(target)
	promote("somebody still writes", "--dry-run", "--observe=3s")
	b.stop()
	b.start(target)
	promote("nobody wrote", "--dry-run", "--observe=1s")

	var checks []func()
	for _, s := range both {
		checks = append(checks, s.watch(a), s.watch(b), s.watchMetrics())
	}
	promote("promoted after")
	for _, member := range source.members {
		check(t, member.Kill())
	}
	for _, s := range both {
		s.awaitWrites(200) // a cache whose watch has ended lists again after a second
	}
	for _, verify := range checks {
		verify()
	}
}

// apiServer is a kube-apiserver with a client that counts in a ConfigMap of its own.
type apiServer struct {
	t                 *testing.T
	server            *envtest.APIServer
	clients           *kubernetes.Clientset
	objects           typed.ConfigMapInterface
	counter           string
	count             atomic.Int64
	stop, stopWriting func()
}

func (s *apiServer) start(on *store) {
	t := s.t
	s.server.EtcdURL = new(url.URL) // envtest requires it, but it takes only one
	s.server.Configure().Set("etcd-servers", on.urls)
	s.server.StartTimeout, s.server.StopTimeout = patience, patience
	var writer sync.WaitGroup
	stopped := make(chan struct{})
	s.stopWriting = sync.OnceFunc(func() {
		close(stopped)
		writer.Wait()
	})
	s.stop = sync.OnceFunc(func() {
		s.stopWriting()
		check(t, s.server.Stop())
	})
	t.Cleanup(s.stop)
	check(t, s.server.Start())
	user, err := (&envtest.ControlPlane{APIServer: s.server}).AddUser(
		envtest.User{Name: "admin", Groups: []string{"system:masters"}}, &rest.Config{QPS: -1})
	check(t, err)
	s.clients = kubernetes.NewForConfigOrDie(user.Config())
	s.objects = s.clients.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "counter-"}}
	object, err = s.objects.Create(t.Context(), object, metav1.CreateOptions{})
	check(t, err)
	s.counter = object.Name
	writer.Go(func() { s.write(object, stopped) })
	s.awaitWrites(10)
}

func (s *apiServer) write(object *corev1.ConfigMap, stopped <-chan struct{}) {
	for ctx := s.t.Context(); ; s.count.Add(1) {
		select {
		case <-stopped:
			return
		case <-time.After(20 * time.Millisecond):
		}
		object.Data = map[string]string{"count": fmt.Sprint(s.count.Load() + 1)}
		err := s.clients.CoreV1().RESTClient().Put().MaxRetries(0).Namespace(object.Namespace).
			Resource("configmaps").Name(object.Name).Body(object).Do(ctx).Into(object)
		if err != nil && ctx.Err() == nil {
			s.t.Errorf("write %s: %v", s.counter, err)
			return
		}
	}
}

func (s *apiServer) awaitWrites(n int64) {
	enough := s.count.Load() + n
	await(s.t, "writes", func() bool { return s.count.Load() >= enough })
}

// watch watches the counter of a server. The result waits until its current count has arrived.
func (s *apiServer) watch(of *apiServer) func() {
	t := s.t
	events, err := s.objects.Watch(t.Context(),
		metav1.ListOptions{FieldSelector: "metadata.name=" + of.counter})
	check(t, err)
	var seen atomic.Int64
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait)
	reader.Go(func() {
		for t.Context().Err() == nil {
			event, count := <-events.ResultChan(), int64(0)
			if object, ok := event.Object.(*corev1.ConfigMap); ok {
				_, _ = fmt.Sscan(object.Data["count"], &count) // 0 fails below
			}
			last := seen.Swap(count)
			if (count == 0 || last > 0 && count != last+1) && t.Context().Err() == nil {
				t.Errorf("after count %d the watch of %s gives %v", last, of.counter, event)
				return
			}
		}
	})
	await(t, "the first event", func() bool { return seen.Load() > 0 })
	return func() {
		count := of.count.Load()
		await(t, "all events", func() bool { return seen.Load() >= count })
	}
}

// watchMetrics returns a check that no cache has listed again, and no call of the store has failed.
func (s *apiServer) watchMetrics() func() {
	const lists, failures = "apiserver_watch_cache_initializations_total", "etcd_request_errors"
	read := func() []string {
		text, err := s.clients.RESTClient().Get().AbsPath("/metrics").DoRaw(s.t.Context())
		check(s.t, err)
		return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
			return !strings.HasPrefix(line, lists) && !strings.HasPrefix(line, failures)
		})
	}
	before := read()
	if len(before) == 0 {
		s.t.Fatalf("there is no metric %s", lists)
	}
	return func() {
		for _, line := range read() {
			if !slices.Contains(before, line) {
				s.t.Errorf("a metric has changed: %s", line)
			}
		}
		s.t.Logf("%d writes; compared %d metrics of caches and errors", s.count.Load(), len(before))
	}
}
