package contexts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/miruvor/miruvor/internal/notation"
)

// OfEtcdctl returns the context in etcdctl's variables.
func OfEtcdctl(variables map[string]string) (Context, error) {
	get := func(name string) string { return variables["ETCDCTL_"+name] }
	c := Context{
		Endpoints: notation.List(get("ENDPOINTS")), CACert: get("CACERT"), Cert: get("CERT"),
		Key: get("KEY"), User: get("USER"), Password: get("PASSWORD"),
	}
	c.Insecure, _ = notation.Bool(get("INSECURE_SKIP_TLS_VERIFY"))
	if len(c.Endpoints) == 0 && c.CACert+c.Cert+c.User == "" {
		return c, errors.New("none of ETCDCTL_ENDPOINTS, _CACERT, _CERT and _USER is set")
	}
	return c, nil
}

// KubeadmDir is where kubeadm keeps its files.
const KubeadmDir = "/etc/kubernetes"

// OfKubeadm returns the context that the API server of a control plane has. dir is KubeadmDir, or
// a copy of it. Without the API server's manifest it is that of kubeadm's defaults.
func OfKubeadm(dir string) (Context, error) {
	flags := map[string]string{
		"--etcd-servers":  "https://127.0.0.1:2379",
		"--etcd-cafile":   KubeadmDir + "/pki/etcd/ca.crt",
		"--etcd-certfile": KubeadmDir + "/pki/apiserver-etcd-client.crt",
		"--etcd-keyfile":  KubeadmDir + "/pki/apiserver-etcd-client.key",
	}
	args, err := argumentsIn(filepath.Join(dir, "manifests", "kube-apiserver.yaml"))
	if err == nil {
		clear(flags)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return Context{}, err
	}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		flags[name] = value
	}
	path := func(flag string) string {
		if rest, ok := strings.CutPrefix(flags[flag], KubeadmDir+"/"); ok {
			return filepath.Join(dir, rest)
		}
		return flags[flag]
	}
	c := Context{
		Endpoints: notation.List(flags["--etcd-servers"]), CACert: path("--etcd-cafile"),
		Cert: path("--etcd-certfile"), Key: path("--etcd-keyfile"),
	}
	if len(c.Endpoints) == 0 {
		return c, fmt.Errorf("the API server's manifest in %s has no --etcd-servers", dir)
	}
	return c, nil
}

// argumentsIn returns the command lines in the manifest of a pod.
func argumentsIn(path string) (args []string, _ error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var pod struct {
		Spec struct {
			Containers []struct{ Command, Args []string }
		}
	}
	if err := yaml.Unmarshal(text, &pod); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, c := range pod.Spec.Containers {
		args = slices.Concat(args, c.Command, c.Args)
	}
	return args, nil
}
