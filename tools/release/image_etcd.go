package main

import (
	"bytes"
	"debug/buildinfo"
	"path/filepath"
)

const (
	etcdBin = "usr/local/bin/"
	// etcdModule pins the version of etcd's tools, with which the product is tested.
	etcdModule = "clients/e2e"
)

// etcdImage can replace etcd's image in a manifest: it has the same programs at the same paths,
// runs as root, and has no entry point.
var etcdImage = flavor{
	name: "miruvor-etcd",
	files: func(b binary) []file {
		return append([]file{
			{path: etcdBin + "etcd", link: "../../bin/miruvor", mode: 0o777},
			{path: "etc/passwd", data: []byte("root:x:0:0::/:/sbin/nologin\n")},
			{path: "var/lib/etcd", isDir: true, mode: 0o700},
		}, b.etcdTools...)
	},
	config: containerConfig{
		User: "0", Env: []string{"PATH=/usr/local/bin:/usr/bin"},
		Cmd: []string{"/" + etcdBin + "etcd"}, WorkingDir: "/var/lib/etcd",
	},
}

// buildEtcdTools builds etcdctl and etcdutl for Linux in dir, and returns them with their licenses.
func buildEtcdTools(root, dir, arch string) (files []file, err error) {
	module := filepath.Join(root, etcdModule)
	var built []binary
	for _, name := range []string{"etcdctl", "etcdutl"} {
		program := "go.etcd.io/etcd/" + name + "/v3"
		data, err := build(module, program, filepath.Join(dir, name), "linux", arch)
		if err != nil {
			return nil, err
		}
		info, err := buildinfo.Read(bytes.NewReader(data))
		if err != nil {
			return nil, err
		}
		info.Deps = append(info.Deps, &info.Main)
		built = append(built, binary{info: info})
		files = append(files, file{path: etcdBin + name, data: data, mode: 0o755})
	}
	licenses, err := licensesOf(module, built)
	return append(files, file{path: "usr/share/doc/etcd/LICENSES", data: licenses}), err
}
