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
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

var allSystems = []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"}

func main() {
	out := flag.String("out", "dist", "directory to write to; an earlier release in it is replaced")
	root := flag.String("root", ".", "the module's directory")
	only := flag.String("systems", strings.Join(allSystems, ","), "systems to build for")
	flag.Parse()
	if err := run(*root, *out, strings.Fields(strings.ReplaceAll(*only, ",", " "))); err != nil {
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
	isUnknown := func(system string) bool { return !slices.Contains(allSystems, system) }
	if len(systems) == 0 || slices.ContainsFunc(systems, isUnknown) {
		return fmt.Errorf("the systems must be some of %s", strings.Join(allSystems, ", "))
	}
	if _, err := earlierRelease(out); err != nil {
		return err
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

const sumsFile = "SHA256SUMS"

// earlierRelease returns the files in out that its checksums list. Any other file is an error,
// unless it is hidden.
func earlierRelease(out string) (names []string, err error) {
	entries, err := os.ReadDir(out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	sums, _ := os.ReadFile(filepath.Join(out, sumsFile)) // without it, all files are others'
	isOurs := strings.Contains(string(sums), "  miruvor")
	for _, e := range entries {
		switch name := e.Name(); {
		case name[0] == '.', isOurs && name == sumsFile:
		case isOurs && strings.Contains(string(sums), "  "+name+"\n"):
			names = append(names, name)
		default:
			return nil, fmt.Errorf("%s has %s, which no release has made: move it away", out, name)
		}
	}
	return names, nil
}

// write replaces an earlier release by the files, and their checksums as sha256sum has them.
func write(out string, made map[string][]byte) error {
	old, err := earlierRelease(out)
	for _, name := range old {
		err = errors.Join(err, os.Remove(filepath.Join(out, name)))
	}
	if err != nil {
		return err
	}
	var sums strings.Builder
	for _, name := range slices.Sorted(maps.Keys(made)) {
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(made[name]), name)
	}
	made[sumsFile] = []byte(sums.String())
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	// The checksums sort first, so the next run recognizes what an interrupted one leaves.
	for _, name := range slices.Sorted(maps.Keys(made)) {
		if err := os.WriteFile(filepath.Join(out, name), made[name], 0o644); err != nil {
			return err
		}
	}
	return nil
}
