package mutant

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// A Patch changes the source as a careless hand might: Old stands once in File, and New in
// its place is the bug.
type Patch struct{ File, Old, New string }

// Apply returns the file with the patch, out of source or else of the tree at root.
func (p *Patch) Apply(root string, source []byte) ([]byte, error) {
	if source == nil {
		var err error
		if source, err = os.ReadFile(filepath.Join(root, p.File)); err != nil {
			return nil, err
		}
	}
	text := string(source)
	if n := strings.Count(text, p.Old); n != 1 {
		return nil, fmt.Errorf("%s has this %d times, not once: %s", p.File, n, p.Old)
	}
	return []byte(strings.Replace(text, p.Old, p.New, 1)), nil
}

// path is the import path of this package.
const path = "github.com/miruvor/miruvor/internal/testing/mutant"

// Patches returns the patches of all bugs in this package.
func Patches() []Patch {
	list := []Patch{{"internal/testing/mutant/planted.go", "Planted = false", "Planted = true"}}
	imports := map[string]bool{}
	for _, p := range patches {
		if !imports[p.File] {
			imports[p.File] = true
			list = append(list, Patch{p.File, "\nimport (", "\nimport (\n\t" + strconv.Quote(path)})
		}
		list = append(list, p)
	}
	return list
}

// Overlay writes the patched files to dir, and returns the path of a file for go's flag
// -overlay. root is the module's directory.
func Overlay(root, dir string, patches []Patch) (string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return "", err
	}
	sources := map[string][]byte{}
	for _, p := range patches {
		if sources[p.File], err = p.Apply(root, sources[p.File]); err != nil {
			return "", err
		}
	}
	replace := map[string]string{}
	for file, source := range sources {
		patched := filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(patched, source, 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = patched
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, data, 0o600)
}

// Build compiles with patches, from a directory of the module. args are go's command and
// its arguments.
func Build(patches []Patch, args ...string) error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	overlay, err := Overlay(root, dir, patches)
	if err != nil {
		return err
	}
	command, rest := args[0], args[1:]
	build := exec.Command("go", append([]string{command, "-overlay", overlay}, rest...)...)
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// moduleRoot is the directory of go.mod, the working directory or one above it.
func moduleRoot() (string, error) {
	root, err := os.Getwd()
	for err == nil {
		_, err = os.Stat(filepath.Join(root, "go.mod"))
		above := filepath.Dir(root)
		if err == nil || !errors.Is(err, fs.ErrNotExist) || above == root {
			return root, err
		}
		root, err = above, nil
	}
	return "", err
}
