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

// File has a user's contexts.
type File struct {
	// Current is the one for commands that name no cluster, "" for none.
	Current  string             `yaml:"current,omitempty"`
	Contexts map[string]Context `yaml:"contexts"`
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
	f := &File{}
	if _, err := os.Stat(Path()); err == nil {
		text, err := os.ReadFile(Path())
		if err != nil {
			return nil, err
		}
		decoder := yaml.NewDecoder(bytes.NewReader(text))
		decoder.KnownFields(true)
		if err := decoder.Decode(f); err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s: %w", Path(), err)
		}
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
	if err == nil {
		err = change(f)
	}
	if err != nil {
		return nil, err
	}
	return f, f.write(path)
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

// write replaces the file atomically. Only its owner may read it.
func (f *File) write(path string) error {
	text, err := yaml.Marshal(f)
	if err != nil {
		return err
	}
	next, err := os.CreateTemp(filepath.Dir(path), ".contexts-")
	if err != nil {
		return err
	}
	_, err = next.Write(text)
	if err = errors.Join(err, next.Sync(), next.Close()); err == nil {
		err = os.Rename(next.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(next.Name()))
	}
	return nil
}
