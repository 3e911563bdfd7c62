package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// makeSmall makes a release with binaries of a few bytes.
func makeSmall(t *testing.T) map[string][]byte {
	t.Helper()
	info := &debug.BuildInfo{
		GoVersion: "go1.26.0", Main: debug.Module{Path: "example.com/product"},
		Deps: []*debug.Module{{Path: "example.com/b", Version: "v2.0.0+incompatible"}},
	}
	r := &release{
		version: "1.2.3-dev", commit: "0123456789abcdef", time: time.Unix(1_800_000_000, 0),
		common: []file{
			{path: "LICENSE", data: []byte("ours")},
			{path: "THIRD-PARTY-LICENSES", data: []byte("theirs")},
			{path: "completions/miruvor.bash", data: []byte("complete")},
			{path: "man/man1/miruvor-put.1", data: []byte(".TH")},
		},
		assets: map[string][]byte{
			"package/postinstall": []byte("#!/bin/sh\n"), "package/preremove": []byte("#!/bin/sh\n"),
			"package/miruvor.yaml": []byte("name: n1\n"), "systemd/miruvor.service": []byte("[Unit]\n"),
			"helm/miruvor/Chart.yaml": []byte("name: x\nversion: 1.2.3-dev\nappVersion: 1.2.3-dev\n"),
		},
	}
	binaries := []binary{
		{os: "linux", arch: "amd64"}, {os: "linux", arch: "arm64"}, {os: "darwin", arch: "arm64"},
	}
	for i := range binaries {
		binaries[i].data, binaries[i].info = []byte(binaries[i].os+binaries[i].arch), info
		binaries[i].etcdTools = []file{{path: etcdBin + "etcdutl", data: []byte("tool")}}
	}
	made, err := r.makeAll(binaries)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestTheSameBytesAreMadeTwice(t *testing.T) {
	first, second := makeSmall(t), makeSmall(t)
	if len(first) != 17 {
		t.Errorf("%d files are made", len(first))
	}
	for name, data := range first {
		if !bytes.Equal(data, second[name]) {
			t.Errorf("%s differs", name)
		}
	}
}

// untar returns the files of an archive, with the target for a link.
func untar(t *testing.T, data []byte) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for r := tar.NewReader(bytes.NewReader(data)); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err == nil {
			link := strings.NewReader(header.Linkname)
			files[header.Name], err = io.ReadAll(io.MultiReader(r, link))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestTheImageIsWhole follows the index down to the layers of each image.
func TestTheImageIsWhole(t *testing.T) {
	files := untar(t, makeSmall(t)["miruvor_1.2.3-dev_image.tar"])
	layers := 0
	var follow func(d descriptor)
	follow = func(d descriptor) {
		data := files[blobPath(d.Digest)]
		if digest(data) != d.Digest || len(data) != d.Size {
			t.Fatalf("the blob of %+v has %d bytes", d, len(data))
		}
		var m manifest
		switch {
		case strings.Contains(d.MediaType, "layer"):
			layers++
		case strings.Contains(d.MediaType, "config"):
		case json.Unmarshal(data, &m) != nil:
			t.Fatalf("%s", data)
		default:
			for _, next := range append(m.Manifests, m.Layers...) {
				follow(next)
			}
			if m.Config != nil {
				follow(*m.Config)
			}
		}
	}
	var top manifest
	if err := json.Unmarshal(files["index.json"], &top); err != nil {
		t.Fatal(err)
	}
	follow(top.Manifests[0])
	if layers != 2 {
		t.Errorf("there are %d layers, want one for each kind of processors", layers)
	}
}

// TestTheImageForEtcd: manifests give their own command, and mount files that only root can read.
func TestTheImageForEtcd(t *testing.T) {
	blobs := untar(t, makeSmall(t)["miruvor-etcd_1.2.3-dev_amd64_image.tar"])
	var images []dockerImage
	var about imageConfig
	if err := json.Unmarshal(blobs["manifest.json"], &images); err != nil {
		t.Fatal(err)
	}
	layer, err := gzip.NewReader(bytes.NewReader(blobs[images[0].Layers[0]]))
	if err := errors.Join(err, json.Unmarshal(blobs[images[0].Config], &about)); err != nil {
		t.Fatal(err)
	}
	content, _ := io.ReadAll(layer) // untar fails for a part
	files := untar(t, content)
	if link := files["usr/local/bin/etcd"]; string(link) != "../../bin/miruvor" ||
		files["usr/bin/miruvor"] == nil || files["usr/local/bin/etcdutl"] == nil {
		t.Errorf("etcd is %q, among %v", link, slices.Sorted(maps.Keys(files)))
	}
	if c := about.Config; c.User != "0" || c.Entrypoint != nil || len(c.Env) != 1 {
		t.Errorf("it runs as %+v", c)
	}
}

// TestTheImageKnowsAuthorities: without them no store of backups can be reached by TLS.
func TestTheImageKnowsAuthorities(t *testing.T) {
	if pool := x509.NewCertPool(); !pool.AppendCertsFromPEM(authorities()) {
		t.Error("there are none")
	}
	for rest := authorities(); len(rest) > 0; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			t.Fatalf("%d bytes are no certificate", len(rest))
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			t.Error(err)
		}
	}
}

// TestPackagesAreReadable asks the programs that install them, where there are any.
func TestPackagesAreReadable(t *testing.T) {
	dir := t.TempDir()
	if err := write(dir, makeSmall(t)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		command []string
		want    string
	}{
		{[]string{"sha256sum", "--check", "SHA256SUMS"}, "miruvor_1.2.3~dev_amd64.deb: OK"},
		{[]string{"dpkg-deb", "--contents", "miruvor_1.2.3~dev_amd64.deb"}, "./usr/bin/miruvor"},
		{[]string{"dpkg-deb", "--contents", "miruvor_1.2.3~dev_amd64.deb"}, "-rw-r----- "},
		{[]string{"dpkg-deb", "--info", "miruvor_1.2.3~dev_amd64.deb"}, "Version: 1.2.3~dev"},
		{
			[]string{"rpm", "-qp", "--configfiles", "miruvor-1.2.3~dev-1.x86_64.rpm"},
			"/etc/miruvor.yaml",
		},
	} {
		t.Run(test.command[0], func(t *testing.T) {
			cmd := exec.Command(require(t, test.command[0]), test.command[1:]...)
			cmd.Dir = filepath.Clean(dir)
			out, err := cmd.CombinedOutput()
			if err != nil || !strings.Contains(string(out), test.want) {
				t.Errorf("%v: %v\n%s", test.command, err, out)
			}
		})
	}
}

// TestWorkflowsUseThePatchedGo: given go.mod, setup-go would take exactly the version there.
func TestWorkflowsUseThePatchedGo(t *testing.T) {
	read := func(path string) []byte {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	minor := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindSubmatch(read("go.mod"))[1]
	want := regexp.MustCompile(`go-version: ` + string(minor) + `\.x.*\n +check-latest: true`)
	for _, name := range []string{"ci", "release"} {
		if !want.Match(read(".github/workflows/" + name + ".yaml")) {
			t.Errorf("the workflow %s does not match %s", name, want)
		}
	}
}
