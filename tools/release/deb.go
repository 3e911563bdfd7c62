package main

import (
	"bytes"
	"crypto/md5" // what dpkg verifies installed files with
	"fmt"
	"strings"
)

const (
	summary     = "Distributed key-value store with etcd's API"
	description = "Miruvor is strictly serializable, sharded and durable. etcdctl, etcd's clients " +
		"and Kubernetes work with it unchanged."
	homepage = "https://github.com/miruvor/miruvor"
)

// settingsMode hides the settings, which may have a password. postinstall gives the file to the
// node's group.
const settingsMode = 0o640

// installed are the files of a package for Linux. zsh is where the system has the completions
// of packages for that shell.
func (r *release) installed(b binary, zsh string) []file {
	files := []file{
		{path: "usr/bin/miruvor", data: b.data, mode: 0o755},
		{path: "usr/lib/systemd/system/miruvor.service", data: r.assets["systemd/miruvor.service"]},
		{
			path: "etc/miruvor.yaml", data: r.assets["package/miruvor.yaml"], mode: settingsMode,
			isConfig: true,
		},
	}
	for _, f := range r.common {
		for from, to := range map[string]string{
			"man/":                     "usr/share/man/",
			"completions/miruvor.bash": "usr/share/bash-completion/completions/miruvor",
			"completions/_miruvor":     "usr/share/zsh/" + zsh + "/_miruvor",
			"completions/miruvor.fish": "usr/share/fish/vendor_completions.d/miruvor.fish",
			"LICENSE":                  "usr/share/doc/miruvor/copyright",
			"THIRD-PARTY-LICENSES":     "usr/share/doc/miruvor/THIRD-PARTY-LICENSES",
		} {
			if rest, ok := strings.CutPrefix(f.path, from); ok {
				files = append(files, file{path: to + rest, data: f.data})
			}
		}
	}
	return files
}

// deb is a package for Debian, see deb(5).
func (r *release) deb(b binary) ([]byte, error) {
	var control, sums, kept strings.Builder
	size := 0
	files := r.installed(b, "vendor-completions")
	for _, f := range withParents(files) {
		if f.isDir {
			continue
		}
		size += len(f.data)
		fmt.Fprintf(&sums, "%x  %s\n", md5.Sum(f.data), f.path)
		if f.isConfig {
			fmt.Fprintf(&kept, "/%s\n", f.path)
		}
	}
	fmt.Fprintf(&control, "Package: miruvor\nVersion: %s\nArchitecture: %s\n"+
		"Maintainer: The Miruvor authors\nInstalled-Size: %d\n"+
		"Depends: passwd\nSection: database\nPriority: optional\nHomepage: %s\n"+
		"Description: %s\n %s\n",
		r.packageVersion(), b.arch, (size+1023)/1024, homepage, summary, description)
	about, err := zipped(tarOf([]file{
		{path: "control", data: []byte(control.String())},
		{path: "conffiles", data: []byte(kept.String())},
		{path: "md5sums", data: []byte(sums.String())},
		{path: "postinst", data: r.assets["package/postinstall"], mode: 0o755},
		{path: "prerm", data: r.assets["package/preremove"], mode: 0o755},
	}, "./", r.time))
	if err != nil {
		return nil, err
	}
	content, err := zipped(tarOf(files, "./", r.time))
	if err != nil {
		return nil, err
	}
	return r.ar([]file{
		{path: "debian-binary", data: []byte("2.0\n")},
		{path: "control.tar.gz", data: about},
		{path: "data.tar.gz", data: content},
	}), nil
}

// ar is an archive as ar(5) has it.
func (r *release) ar(files []file) []byte {
	var b bytes.Buffer
	b.WriteString("!<arch>\n")
	for _, f := range files {
		fmt.Fprintf(&b, "%-16s%-12d%-6d%-6d%-8o%-10d`\n", f.path, r.time.Unix(), 0, 0,
			0o100000|f.permissions(), len(f.data))
		b.Write(f.data)
		if len(f.data)%2 == 1 {
			b.WriteByte('\n')
		}
	}
	return b.Bytes()
}
