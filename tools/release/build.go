package main

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// binary is the product, built for one system.
type binary struct {
	os, arch string
	data     []byte
	info     *buildinfo.BuildInfo
	// etcdTools are the files that the image for etcd has besides, on Linux.
	etcdTools []file
}

// buildAll builds the product for systems such as linux/amd64.
func buildAll(root string, systems []string) ([]binary, error) {
	dir, err := os.MkdirTemp("", "miruvor-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	var built []binary
	for _, system := range systems {
		fmt.Println("builds for", system)
		b := binary{}
		b.os, b.arch, _ = strings.Cut(system, "/")
		if b.data, err = build(root, ".", filepath.Join(dir, "miruvor"), b.os, b.arch); err != nil {
			return nil, err
		}
		if b.info, err = buildinfo.Read(bytes.NewReader(b.data)); err != nil {
			return nil, err
		}
		if b.os == "linux" {
			if b.etcdTools, err = buildEtcdTools(root, dir, b.arch); err != nil {
				return nil, err
			}
		}
		built = append(built, b)
	}
	return built, nil
}

// build builds a program into a file. Nothing of the environment changes the bytes but
// the release of Go.
func build(module, program, file, system, arch string) ([]byte, error) {
	cmd := exec.Command("go", "build", "-o", file, "-trimpath", "-buildvcs=true",
		"-tags=grpcnotrace", "-ldflags=-s -w", program)
	cmd.Dir = module
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch,
		"GOFLAGS=", "GOEXPERIMENT=", "GOAMD64=v1", "GOARM64=v8.0", "GOFIPS140=off")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("go build for %s/%s: %w", system, arch, err)
	}
	return os.ReadFile(file)
}

// describe finds out what was built, and adds the files that come with it.
func describe(root string, binaries []binary) (*release, error) {
	r := &release{assets: map[string][]byte{}}
	for _, setting := range binaries[0].info.Settings {
		switch setting.Key {
		case "vcs.revision":
			r.commit = setting.Value
		case "vcs.time":
			r.time, _ = time.Parse(time.RFC3339, setting.Value) // as Go writes it
		}
	}
	if r.time.IsZero() {
		return nil, errors.New("the binaries don't tell their commit: build from a clone")
	}
	if err := r.readAssets(os.DirFS(filepath.Join(root, "deploy"))); err != nil {
		return nil, err
	}
	license, err := os.ReadFile(filepath.Join(root, "LICENSE"))
	if err != nil {
		return nil, err
	}
	others, err := licensesOf(root, binaries)
	if err != nil {
		return nil, err
	}
	r.common = []file{
		{path: "LICENSE", data: license}, {path: "THIRD-PARTY-LICENSES", data: others},
	}
	return r, r.askProduct(root)
}

func (r *release) readAssets(deploy fs.FS) error {
	return fs.WalkDir(deploy, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			r.assets[name], err = fs.ReadFile(deploy, name)
		}
		return err
	})
}

// askProduct runs the product on this machine, for its version, the pages of man and the
// completions of shells.
func (r *release) askProduct(root string) error {
	dir, err := os.MkdirTemp("", "miruvor-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	product := filepath.Join(dir, "miruvor")
	if _, err := build(root, ".", product, runtime.GOOS, runtime.GOARCH); err != nil {
		return err
	}
	answer, err := exec.Command(product, "version", "-o", "json").Output()
	if err != nil {
		return fmt.Errorf("miruvor version: %w", err)
	}
	var told struct{ Version string }
	if err := json.Unmarshal(answer, &told); err != nil {
		return fmt.Errorf("miruvor version: %w", err)
	}
	r.version, _, _ = strings.Cut(told.Version, "+")
	for shell, name := range map[string]string{
		"bash": "miruvor.bash", "zsh": "_miruvor", "fish": "miruvor.fish",
	} {
		script, err := exec.Command(product, "completion", shell).Output()
		if err != nil {
			return fmt.Errorf("miruvor completion: %w", err)
		}
		r.common = append(r.common, file{path: "completions/" + name, data: script})
	}
	pages := filepath.Join(dir, "man1")
	if err := os.Mkdir(pages, 0o755); err != nil {
		return err
	}
	if err := exec.Command(product, "man", pages).Run(); err != nil {
		return fmt.Errorf("miruvor man: %w", err)
	}
	return r.addDir(pages, "man/man1")
}

// addDir adds the files of a directory.
func (r *release) addDir(dir, as string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		data, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
		r.common = append(r.common, file{path: path.Join(as, entry.Name()), data: data})
	}
	return nil
}
