// Release builds what users install, into a directory: archives for Linux and macOS,
// packages for Debian and Red Hat, container images, a list of what is in the binaries,
// and the checksums of all of them.
//
//	go build ──> binary ──┬──> archive   tar.gz, with the pages of man, completions
//	  for each system     ├──> package   deb and rpm, with the unit for systemd
//	                      ├──> image     OCI, for two kinds of processors
//	                      └──> sbom      CycloneDX, of what Go says is in the binary
//
// The same commit and the same release of Go make the same bytes, on every machine. All
// times in the files are the time of the commit.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	out := flag.String("out", "dist", "directory to write to; it must be new or empty")
	root := flag.String("root", ".", "the module's directory")
	only := flag.String("systems", "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64",
		"systems to build for")
	flag.Parse()
	if err := run(*root, *out, strings.Split(*only, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// release is what all files have in common.
type release struct {
	// version is the version of the source, such as 0.1.0.
	version string
	// commit is the commit's ID, and time its time.
	commit string
	time   time.Time
	// common are the files that come with each binary.
	common []file
	// assets are the sources of packages, by their paths in deploy/.
	assets map[string][]byte
}

func run(root, out string, systems []string) error {
	if entries, err := os.ReadDir(out); err == nil && len(entries) > 0 {
		return fmt.Errorf("%s is not empty", out)
	}
	binaries, err := buildAll(root, systems)
	if err != nil {
		return err
	}
	r, err := describe(root, binaries)
	if err != nil {
		return err
	}
	made, err := r.makeAll(binaries)
	if err != nil {
		return err
	}
	if err := write(out, made); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(made)) {
		fmt.Printf("%5.1f MB  %s\n", float64(len(made[name]))/1e6, filepath.Join(out, name))
	}
	return nil
}

// makeAll returns the files of a release by their names.
func (r *release) makeAll(binaries []binary) (map[string][]byte, error) {
	made := map[string][]byte{}
	var errs []error
	var forLinux []binary
	add := func(name string, data []byte, err error) {
		made[name] = data
		errs = append(errs, err)
	}
	for _, b := range binaries {
		data, err := r.archive(b)
		add(fmt.Sprintf("miruvor_%s_%s_%s.tar.gz", r.version, b.os, b.arch), data, err)
		if b.os != "linux" {
			continue
		}
		data, err = r.deb(b)
		add(fmt.Sprintf("miruvor_%s_%s.deb", r.packageVersion(), b.arch), data, err)
		data, err = r.rpm(b)
		add(fmt.Sprintf("miruvor-%s-1.%s.rpm", r.packageVersion(), rpmArch[b.arch]), data, err)
		forLinux = append(forLinux, b)
	}
	for _, f := range []flavor{plainImage, etcdImage} {
		for _, b := range forLinux {
			data, err := r.image(f, b)
			add(fmt.Sprintf("%s_%s_%s_image.tar", f.name, r.version, b.arch), data, err)
		}
		if len(forLinux) > 1 {
			data, err := r.image(f, forLinux...)
			add(fmt.Sprintf("%s_%s_image.tar", f.name, r.version), data, err)
		}
	}
	for _, name := range []string{"compose.yaml", "kubernetes.yaml"} {
		made[name] = r.assets[name]
	}
	data, err := r.chart()
	add(fmt.Sprintf("miruvor-%s.tgz", r.version), data, err)
	data, err = r.sbom(binaries)
	add(fmt.Sprintf("miruvor_%s.cdx.json", r.version), data, err)
	return made, errors.Join(errs...)
}

// packageVersion has a development version come before its release, as ~ does for dpkg
// and rpm.
func (r *release) packageVersion() string { return strings.ReplaceAll(r.version, "-", "~") }

// write writes the files, and their checksums as sha256sum has them.
func write(out string, made map[string][]byte) error {
	var sums strings.Builder
	for _, name := range slices.Sorted(maps.Keys(made)) {
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(made[name]), name)
	}
	made["SHA256SUMS"] = []byte(sums.String())
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	for name, data := range made {
		if err := os.WriteFile(filepath.Join(out, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
