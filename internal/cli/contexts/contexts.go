// Package contexts keeps the addresses and credentials of clusters in a file of the user, and
// finds them in the settings of etcdctl and kubeadm.
package contexts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.yaml.in/yaml/v3"

	"github.com/miruvor/miruvor/internal/notation"
)

// Context has the values of the flags with the same names. Paths are absolute.
type Context struct {
	Endpoints []string `yaml:"endpoints"`
	CACert    string   `yaml:"cacert,omitempty"`
	Cert      string   `yaml:"cert,omitempty"`
	Key       string   `yaml:"key,omitempty"`
	Insecure  bool     `yaml:"insecure-skip-verify,omitempty"`
	User      string   `yaml:"user,omitempty"`
	Password  string   `yaml:"password,omitempty"`
	Tenant    string   `yaml:"tenant,omitempty"`
}

// UsesTLS reports whether an endpoint asks for TLS.
func (c *Context) UsesTLS() bool {
	return slices.ContainsFunc(c.Endpoints, func(endpoint string) bool {
		return strings.HasPrefix(strings.ToLower(endpoint), "https://")
	})
}

// File has a user's contexts.
type File struct {
	// Current is the one for commands that name no cluster, "" for none.
	Current  string             `yaml:"current"`
	Contexts map[string]Context `yaml:"contexts"`
	// text is what was read, with its comments.
	text []byte
}

// PathEnv names another file than the default.
const PathEnv = "MIRUVOR_CONTEXTS"

// Path returns the path of the file, "" if the user has no home.
func Path() string {
	if path := os.Getenv(PathEnv); path != "" {
		return path
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "miruvor", "contexts.yaml")
}

// Read returns the file, which is empty if it does not exist, or is in a directory of another user.
func Read() (*File, error) {
	var text []byte
	if _, err := os.Stat(Path()); err == nil {
		if text, err = notation.ReadText(Path()); err != nil {
			return nil, err
		}
	}
	return parse(text)
}

func parse(text []byte) (*File, error) {
	f := &File{text: text}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", Path(), err)
	}
	if f.Contexts == nil {
		f.Contexts = map[string]Context{}
	}
	return f, nil
}

// Names returns those of the contexts, sorted.
func (f *File) Names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// Get returns a context, or an error that lists the others.
func (f *File) Get(name string) (Context, error) {
	c, ok := f.Contexts[name]
	switch {
	case ok && len(c.Endpoints) == 0:
		return c, fmt.Errorf("the context %q in %s has no endpoints", name, Path())
	case ok:
		return c, nil
	case len(f.Contexts) == 0:
		return c, fmt.Errorf("there is no context %q; miruvor context save makes one", name)
	}
	return c, fmt.Errorf("there is no context %q, only %s", name, strings.Join(f.Names(), ", "))
}

// Change reads the file, calls change, and writes and returns the result. It waits for other
// processes that do the same.
func Change(change func(*File) error) (*File, error) {
	path := Path()
	if path == "" {
		return nil, fmt.Errorf("%w: there is no home directory; set %s", fs.ErrNotExist, PathEnv)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	held, err := lock(path + ".lock")
	if err != nil {
		return nil, err
	}
	defer held.Close()
	f, err := Read()
	if err != nil {
		return nil, err
	}
	before := maps.Clone(f.Contexts)
	if err := change(f); err != nil {
		return nil, err
	}
	hasNewPassword := slices.ContainsFunc(f.Names(), func(name string) bool {
		password := f.Contexts[name].Password
		return password != "" && password != before[name].Password
	})
	return f, f.write(path, hasNewPassword)
}

const lockWaitMax = 30 * time.Second

// lock takes the lock that data directories have too, which ends with its process.
func lock(path string) (io.Closer, error) {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		held, err := vfs.Default.Lock(path)
		if _, cannotOpen := errors.AsType[*fs.PathError](err); err == nil || cannotOpen {
			return held, err
		}
		if time.Since(began) > lockWaitMax {
			return nil, fmt.Errorf("locking %s: %w", path, err)
		}
	}
}
