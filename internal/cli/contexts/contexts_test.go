package contexts

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const kept = `# My clusters.
current: a # the usual one
contexts:
  # Ask Ann first.
  a: &base
    endpoints: [one] # in the cellar
    user: ann
  b:
    <<: *base
    tenant: shop
`

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestFileIsRewrittenInPlace(t *testing.T) {
	dir := t.TempDir()
	file, hard, soft := filepath.Join(dir, "f"), filepath.Join(dir, "h"), filepath.Join(dir, "s")
	check(t, os.WriteFile(file, []byte("\ufeff"+kept), 0o600), os.Chmod(file, 0o644),
		os.Link(file, hard), os.Symlink(file, soft))
	t.Setenv(PathEnv, soft)
	expect := func(mode os.FileMode, want string, change func(*File)) {
		t.Helper()
		_, err := Change(func(f *File) error { change(f); return nil })
		text, errRead := os.ReadFile(hard)
		info, errStat := os.Stat(hard)
		check(t, err, errRead, errStat)
		got := strings.ReplaceAll(string(text), "!!merge ", "")
		if got != want || info.Mode() != mode {
			t.Fatalf("mode %v, text:\n%s", info.Mode(), text)
		}
	}
	expect(0o644, strings.Replace(kept, "a #", "b #", 1), func(f *File) { f.Current = "b" })
	expect(0o600, kept+"  c:\n    endpoints:\n      - two\n    password: x\n", func(f *File) {
		f.Current, f.Contexts["c"] = "a", Context{Endpoints: []string{"two"}, Password: "x"}
	})
	expect(0o600, kept, func(f *File) { delete(f.Contexts, "c") })
	if _, err := Change(func(f *File) error { delete(f.Contexts, "a"); return nil }); err == nil {
		t.Error("b has lost the context that it refers to")
	}
}

func TestEtcdctlKeepsTLS(t *testing.T) {
	for endpoints, want := range map[string]string{
		"": "https://127.0.0.1:2379", "a:1,http://b:1": "https://a:1,http://b:1",
	} {
		c, err := OfEtcdctl(map[string]string{
			"ETCDCTL_ENDPOINTS": endpoints, "ETCDCTL_USER": "u", "ETCDCTL_INSECURE_TRANSPORT": "0",
		})
		if got := strings.Join(c.Endpoints, ","); err != nil || got != want {
			t.Errorf("%q becomes %q, %v", endpoints, got, err)
		}
	}
	for _, name := range []string{"ETCDCTL_INSECURE_TRANSPORT", "ETCDCTL_DISCOVERY_SRV"} {
		if _, err := OfEtcdctl(map[string]string{"ETCDCTL_USER": "u", name: "x"}); err == nil {
			t.Errorf("%s is ignored", name)
		}
	}
}

func TestManifest(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, manifestsDir, "api.yaml")
	check(t, os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(`spec:
  containers:
  - command: [kube-apiserver, --profiling, --etcd-servers=a, --v, "2", --etcd-servers, b]
    args: [--etcd-cafile, /etc/kubernetes/ca, --etcd_certfile=/cert]
`), 0o600))
	want := Context{Endpoints: []string{"a", "b"}, CACert: filepath.Join(dir, "ca"), Cert: "/cert"}
	if got, err := OfManifest(path); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
