package contexts

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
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
	var err error
	c.Insecure, err = notation.Bool(cmp.Or(get("INSECURE_SKIP_TLS_VERIFY"), "false"))
	allowsPlain, errPlain := notation.Bool(cmp.Or(get("INSECURE_TRANSPORT"), "true"))
	switch {
	case err != nil:
		return c, fmt.Errorf("ETCDCTL_INSECURE_SKIP_TLS_VERIFY: %w", err)
	case errPlain != nil:
		return c, fmt.Errorf("ETCDCTL_INSECURE_TRANSPORT: %w", errPlain)
	case get("DISCOVERY_SRV") != "":
		return c, errors.New("a context can't look up the nodes of ETCDCTL_DISCOVERY_SRV: unset " +
			"it, and put their URLs into ETCDCTL_ENDPOINTS")
	case len(c.Endpoints) == 0 && c.CACert+c.Cert+c.User == "":
		return c, errors.New("none of ETCDCTL_ENDPOINTS, _CACERT, _CERT and _USER is set")
	case len(c.Endpoints) == 0:
		c.Endpoints = []string{"127.0.0.1:2379"}
	}
	for i, endpoint := range c.Endpoints {
		if !allowsPlain && !strings.Contains(endpoint, "://") {
			c.Endpoints[i] = "https://" + endpoint
		}
	}
	return c, nil
}

// KubeadmDir is where kubeadm keeps its files.
const KubeadmDir = "/etc/kubernetes"

// OfKubeadm returns the context that the API server of a control plane has. dir is KubeadmDir, or
// a copy of it. Without the API server's manifest it is that of kubeadm's defaults.
func OfKubeadm(dir string) (Context, error) {
	c, err := OfManifest(filepath.Join(dir, manifestsDir, "kube-apiserver.yaml"))
	if !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	return Context{
		Endpoints: []string{"https://127.0.0.1:2379"},
		CACert:    filepath.Join(dir, "pki/etcd/ca.crt"),
		Cert:      filepath.Join(dir, "pki/apiserver-etcd-client.crt"),
		Key:       filepath.Join(dir, "pki/apiserver-etcd-client.key"),
	}, nil
}

const manifestsDir = "manifests"

// OfManifest returns the context in the manifest of an API server. If that is in a copy of
// KubeadmDir, so are the certificates.
func OfManifest(path string) (c Context, _ error) {
	args, err := argumentsIn(path)
	if err != nil {
		return c, err
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.ReplaceAll(name, "_", "-")) // as the API server does
	})
	flags.StringSliceVar(&c.Endpoints, "etcd-servers", nil, "")
	flags.StringVar(&c.CACert, "etcd-cafile", "", "")
	flags.StringVar(&c.Cert, "etcd-certfile", "", "")
	flags.StringVar(&c.Key, "etcd-keyfile", "", "")
	if err := flags.Parse(args); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	if len(c.Endpoints) == 0 {
		return c, fmt.Errorf("%s has no --etcd-servers; name the manifest of the API server", path)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	for _, file := range []*string{&c.CACert, &c.Cert, &c.Key} {
		rest, isKubeadms := strings.CutPrefix(*file, KubeadmDir+"/")
		if isKubeadms && filepath.Base(dir) == manifestsDir {
			*file = filepath.Join(filepath.Dir(dir), rest)
		}
	}
	return c, err
}

// argumentsIn returns the command lines in the manifest of a pod.
func argumentsIn(path string) (args []string, _ error) {
	text, err := notation.ReadText(path)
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
