package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// The types of the OCI image specification that are needed here.
type (
	descriptor struct {
		MediaType   string            `json:"mediaType"`
		Digest      string            `json:"digest"`
		Size        int               `json:"size"`
		Platform    *platform         `json:"platform,omitempty"`
		Annotations map[string]string `json:"annotations,omitempty"`
	}
	platform struct {
		Architecture string `json:"architecture"`
		OS           string `json:"os"`
	}
	manifest struct {
		SchemaVersion int               `json:"schemaVersion"`
		MediaType     string            `json:"mediaType"`
		Config        *descriptor       `json:"config,omitempty"`
		Layers        []descriptor      `json:"layers,omitempty"`
		Manifests     []descriptor      `json:"manifests,omitempty"`
		Annotations   map[string]string `json:"annotations,omitempty"`
	}
	imageConfig struct {
		platform
		Created time.Time       `json:"created"`
		Config  containerConfig `json:"config"`
		RootFS  rootFS          `json:"rootfs"`
	}
	containerConfig struct {
		User         string
		ExposedPorts map[string]struct{}
		Env          []string
		Entrypoint   []string
		Cmd          []string
		Volumes      map[string]struct{}
		WorkingDir   string
		Labels       map[string]string
		StopSignal   string
	}
	rootFS struct {
		Type    string   `json:"type"`
		DiffIDs []string `json:"diff_ids"`
	}
	// dockerImage is an entry of manifest.json, which older versions of docker load read.
	dockerImage struct {
		Config   string
		RepoTags []string
		Layers   []string
	}
)

const (
	ociType     = "application/vnd.oci.image."
	indexType   = ociType + "index.v1+json"
	imageData   = "var/lib/miruvor"
	containerID = 65532 // a user that no other image has for its own
)

// flavor is what the images of a release differ in.
type flavor struct {
	name  string
	files func(binary) []file
	// config lacks what all images have.
	config containerConfig
}

// plainImage runs miruvor start, without privileges.
var plainImage = flavor{
	name: "miruvor",
	files: func(binary) []file {
		user := fmt.Sprintf("miruvor:x:%d:%[1]d::/%s:/sbin/nologin\n", containerID, imageData)
		return []file{
			{path: "etc/passwd", data: []byte(user)},
			{path: "etc/group", data: fmt.Appendf(nil, "miruvor:x:%d:\n", containerID)},
			{path: imageData, isDir: true, mode: 0o700, owner: containerID},
		}
	},
	config: containerConfig{
		User:       fmt.Sprintf("%d:%[1]d", containerID),
		Env:        []string{"PATH=/usr/bin", "MIRUVOR_DATA=/" + imageData, "MIRUVOR_CLIENT=:2379"},
		Entrypoint: []string{"miruvor"}, Cmd: []string{"start"},
		Volumes: map[string]struct{}{"/" + imageData: {}}, WorkingDir: "/" + imageData,
	},
}

// image is a layout of the OCI in an archive, with an image for each kind of processors.
type image struct {
	release *release
	flavor  flavor
	files   []file
	images  []descriptor
	docker  []dockerImage
}

// image makes a container image of each of the binaries, with nothing but what that needs. An
// archive with a single one can be loaded by older versions of Docker, too.
func (r *release) image(f flavor, binaries ...binary) ([]byte, error) {
	i := &image{release: r, flavor: f}
	for _, b := range binaries {
		if err := i.add(b); err != nil {
			return nil, err
		}
	}
	named := i.images[0]
	parts := map[string]any{"oci-layout": map[string]string{"imageLayoutVersion": "1.0.0"}}
	if len(binaries) > 1 {
		var err error
		named, err = i.blob(indexType,
			manifest{SchemaVersion: 2, MediaType: indexType, Manifests: i.images})
		if err != nil {
			return nil, err
		}
	} else {
		parts["manifest.json"] = i.docker
	}
	named.Annotations = map[string]string{
		"org.opencontainers.image.ref.name": r.version,
		"io.containerd.image.name":          "docker.io/library/" + f.name + ":" + r.version,
	}
	parts["index.json"] = manifest{
		SchemaVersion: 2, MediaType: indexType, Manifests: []descriptor{named},
	}
	for name, value := range parts {
		data, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		i.files = append(i.files, file{path: name, data: data})
	}
	return tarOf(i.files, "", r.time)
}

// add adds the image of a binary.
func (i *image) add(b binary) error {
	content, err := tarOf(append([]file{
		{path: "usr/bin/miruvor", data: b.data, mode: 0o755},
		{path: "usr/share/doc/miruvor/LICENSE", data: i.release.common[0].data},
		{path: "usr/share/doc/miruvor/THIRD-PARTY-LICENSES", data: i.release.common[1].data},
		{path: "etc/ssl/certs/ca-certificates.crt", data: authorities()},
		{path: "tmp", isDir: true, mode: 0o1777},
	}, i.flavor.files(b)...), "", i.release.time)
	if err != nil {
		return err
	}
	compressed, err := zipped(content, nil)
	if err != nil {
		return err
	}
	layer := i.blobOf(ociType+"layer.v1.tar+gzip", compressed)
	about := map[string]string{
		"org.opencontainers.image.title":       i.flavor.name,
		"org.opencontainers.image.description": summary,
		"org.opencontainers.image.version":     i.release.version,
		"org.opencontainers.image.revision":    i.release.commit,
		"org.opencontainers.image.source":      homepage,
		"org.opencontainers.image.licenses":    "Apache-2.0",
	}
	runs := i.flavor.config
	runs.ExposedPorts = map[string]struct{}{"2379/tcp": {}, "2380/tcp": {}}
	runs.Labels, runs.StopSignal = about, "SIGTERM"
	config, err := i.blob(ociType+"config.v1+json", imageConfig{
		platform: platform{Architecture: b.arch, OS: b.os},
		Created:  i.release.time.UTC(),
		Config:   runs,
		RootFS:   rootFS{"layers", []string{digest(content)}},
	})
	if err != nil {
		return err
	}
	m, err := i.blob(ociType+"manifest.v1+json", manifest{
		SchemaVersion: 2, MediaType: ociType + "manifest.v1+json",
		Config: &config, Layers: []descriptor{layer}, Annotations: about,
	})
	if err != nil {
		return err
	}
	m.Platform = &platform{Architecture: b.arch, OS: b.os}
	i.images = append(i.images, m)
	i.docker = append(i.docker, dockerImage{
		Config:   blobPath(config.Digest),
		RepoTags: []string{i.flavor.name + ":" + i.release.version},
		Layers:   []string{blobPath(layer.Digest)},
	})
	return nil
}

// authorities are those that browsers trust, for stores of backups that speak TLS. Those that are
// trusted under a condition are left out: the file can't say it.
func authorities() []byte {
	var file bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			_ = pem.Encode(&file, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})
		}
	}
	return file.Bytes()
}

// blob adds a value as JSON.
func (i *image) blob(mediaType string, value any) (descriptor, error) {
	data, err := json.Marshal(value)
	return i.blobOf(mediaType, data), err
}

func (i *image) blobOf(mediaType string, data []byte) descriptor {
	d := descriptor{MediaType: mediaType, Digest: digest(data), Size: len(data)}
	i.files = append(i.files, file{path: blobPath(d.Digest), data: data})
	return d
}

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }

func blobPath(digest string) string { return "blobs/sha256/" + digest[len("sha256:"):] }
