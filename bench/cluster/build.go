package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// bin is where in the directory of a run the binaries are; the nodes are in directories
// named for their systems.
const bin = "bin"

// BuildMiruvor makes dir/bin/miruvor of this repository, as releases are made, and returns
// its path. It works wherever in the module bench it is called.
func BuildMiruvor(dir string) (binary string, err error) {
	return build(dir, "miruvor", "..", ".")
}

// BuildRocksDB makes dir/bin/rocksdb of this repository, which has RocksDB as well. That and
// a C++ compiler must be installed.
func BuildRocksDB(dir string) (binary string, err error) {
	return build(dir, "rocksdb", "..", ".", "CGO_ENABLED=1", "GOFLAGS=-tags=rocksdb")
}

// BuildCommit makes dir/bin/COMMIT of a commit of this repository.
func BuildCommit(dir, commit string) (binary string, err error) {
	root, err := moduleDir("..")
	if err != nil {
		return "", err
	}
	source, err := os.MkdirTemp("", "miruvor-source-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(source)) }()
	archive := filepath.Join(source, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", archive, "--end-of-options", commit},
		{"tar", "-C", source, "-xf", archive},
	} {
		if said, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("commit %s: %w: %s", commit, err, bytes.TrimSpace(said))
		}
	}
	return build(dir, commit, source, ".")
}

// BuildEtcd makes dir/bin/etcd of the pinned version.
func BuildEtcd(dir string) (binary string, err error) {
	return build(dir, "etcd", ".", "./etcdserver")
}

// BuildEtcdctl makes dir/bin/etcdctl, which the module clients/etcd pins.
func BuildEtcdctl(dir string) (binary string, err error) {
	return build(dir, "etcdctl", "../clients/etcd", "go.etcd.io/etcd/etcdctl/v3")
}

// BuildOutside makes a program of the module bench/outside in dir/bin.
func BuildOutside(dir, pkg string) (binary string, err error) {
	return build(dir, filepath.Base(pkg), "outside", pkg)
}

// DownloadModules fetches what the builds of Miruvor and etcd need, so that they work offline.
func DownloadModules() error {
	for _, module := range []string{".", ".."} {
		dir, err := moduleDir(module)
		if err != nil {
			return err
		}
		if said, err := exec.Command("go", "-C", dir, "mod", "download").CombinedOutput(); err != nil {
			return fmt.Errorf("go mod download: %w: %s", err, bytes.TrimSpace(said))
		}
	}
	return nil
}

// moduleDir returns the directory of a module, which is absolute or relative to the module bench.
func moduleDir(module string) (string, error) {
	if filepath.IsAbs(module) {
		return module, nil
	}
	here, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("not in the module bench: %w", err)
	}
	return filepath.Join(string(bytes.TrimSpace(here)), module), nil
}

// build makes dir/bin/name of a package of a module.
func build(dir, name, module, pkg string, env ...string) (string, error) {
	binary, err := filepath.Abs(filepath.Join(dir, bin, name))
	if err != nil {
		return "", err
	}
	root, err := moduleDir(module)
	if err != nil {
		return "", err
	}
	args := []string{"build", "-C", root, "-ldflags=-s -w", "-o", binary}
	// Tests measure nothing, and with the flags of a release they would compile all packages again.
	if !testing.Testing() {
		args, env = append(args, "-trimpath"), append([]string{"CGO_ENABLED=0"}, env...)
	}
	cmd := exec.Command("go", append(args, pkg)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("go build %s: %w", name, err)
	}
	return binary, nil
}
