package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"
)

// file is a file or a directory of an archive or a package.
type file struct {
	// path has no slash in front.
	path string
	data []byte
	// mode are the permissions, by default readable for everybody.
	mode int64
	// owner is the number of the user and the group, 0 for root.
	owner int
	isDir bool
	// link is the target of a symbolic link. Only images have any.
	link string
	// isConfig says that a package leaves the file alone once it was changed.
	isConfig bool
}

func (f *file) permissions() int64 {
	if f.isDir {
		return cmp.Or(f.mode, 0o755)
	}
	return cmp.Or(f.mode, 0o644)
}

// archive is for those who have no package.
func (r *release) archive(b binary) ([]byte, error) {
	files := append(slices.Clone(r.common), file{path: "miruvor", data: b.data, mode: 0o755})
	if b.os == "linux" {
		files = append(files,
			file{path: "systemd/miruvor.service", data: r.assets["systemd/miruvor.service"]},
			file{
				path: "systemd/miruvor.yaml", data: r.assets["package/miruvor.yaml"],
				mode: settingsMode,
			})
	}
	dir := fmt.Sprintf("miruvor_%s_%s_%s/", r.version, b.os, b.arch)
	return zipped(tarOf(files, dir, r.time))
}

// chart is the chart of Helm, as helm package makes it.
func (r *release) chart() ([]byte, error) {
	const dir = "helm/miruvor/"
	if about := r.assets[dir+"Chart.yaml"]; !strings.Contains(string(about), "\nversion: "+
		r.version+"\nappVersion: "+r.version+"\n") {
		return nil, fmt.Errorf("deploy/%sChart.yaml has not version and appVersion %s", dir, r.version)
	}
	var files []file
	for name, data := range r.assets {
		if rest, ok := strings.CutPrefix(name, dir); ok {
			files = append(files, file{path: rest, data: data})
		}
	}
	return zipped(tarOf(files, "miruvor/", r.time))
}

// tarOf is an archive of files, with the directories that they are in.
// Their names begin with prefix.
func tarOf(files []file, prefix string, at time.Time) ([]byte, error) {
	var buffer bytes.Buffer
	w := tar.NewWriter(&buffer)
	var errs []error
	for _, f := range withParents(files) {
		header := &tar.Header{
			Name: prefix + f.path, Mode: f.permissions(), Size: int64(len(f.data)), ModTime: at,
			Uid: f.owner, Gid: f.owner, Typeflag: tar.TypeReg, Format: tar.FormatUSTAR,
		}
		if f.isDir {
			header.Typeflag, header.Name = tar.TypeDir, header.Name+"/"
		}
		if f.link != "" {
			header.Typeflag, header.Linkname = tar.TypeSymlink, f.link
		}
		errs = append(errs, w.WriteHeader(header))
		_, err := w.Write(f.data)
		errs = append(errs, err)
	}
	errs = append(errs, w.Close())
	return buffer.Bytes(), errors.Join(errs...)
}

// withParents adds the directories that files are in, and sorts all by their paths.
func withParents(files []file) []file {
	all := map[string]file{}
	for _, f := range files {
		all[f.path] = f
		for dir := path.Dir(f.path); dir != "."; dir = path.Dir(dir) {
			if _, ok := all[dir]; !ok {
				all[dir] = file{path: dir, isDir: true}
			}
		}
	}
	var sorted []file
	for _, f := range all {
		sorted = append(sorted, f)
	}
	slices.SortFunc(sorted, func(a, b file) int { return strings.Compare(a.path, b.path) })
	return sorted
}

// zipped compresses data, which err comes with.
func zipped(data []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	var buffer bytes.Buffer
	w, err := gzip.NewWriterLevel(&buffer, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(w, bytes.NewReader(data))
	err = errors.Join(err, w.Close())
	return buffer.Bytes(), err
}
