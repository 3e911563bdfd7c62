package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// section matches a generated part of a page. Its first line has the name of its plot, and the
// flags that measure it.
var section = regexp.MustCompile(`(?s)<!-- compare ([\w-]+): ([^\n]*) -->\n(.*?)<!-- end -->`)

// updatePage measures the sections of a Markdown page that have the names, or all if there are no
// names, and replaces their tables and plots. It writes nothing unless all succeed.
func updatePage(path string, names []string, measure func(args []string) (result, error)) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !bytes.Contains(old, []byte("<!-- compare "+name+": ")) {
			return fmt.Errorf("--sections: %s has no section %q", path, name)
		}
	}
	var page bytes.Buffer
	plots, copied := map[string]*bytes.Buffer{}, 0
	for _, at := range section.FindAllSubmatchIndex(old, -1) {
		name, flags := string(old[at[2]:at[3]]), string(old[at[4]:at[5]])
		if len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		began := time.Now()
		r, err := measure(strings.Fields(flags))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintf(os.Stderr, "section %s took %v\n", name, time.Since(began).Round(time.Second))
		fmt.Fprintf(&page, "%s\n", old[copied:at[6]])
		plots[name], copied = &bytes.Buffer{}, at[7]
		if err := errors.Join(r.WriteTable(&page), r.WriteSVG(plots[name])); err != nil {
			return err
		}
		fmt.Fprintf(&page, "\n![The table as a plot](plots/%s.svg)\n\n`compare %s`\n\n", name, flags)
	}
	if len(plots) == 0 {
		return fmt.Errorf("%s has no section <!-- compare NAME: FLAGS --> ... <!-- end -->", path)
	}
	page.Write(old[copied:])
	dir := filepath.Join(filepath.Dir(path), "plots")
	err = errors.Join(os.WriteFile(path, page.Bytes(), 0o644), os.MkdirAll(dir, 0o755))
	for name, plot := range plots {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+".svg"), plot.Bytes(), 0o644))
	}
	return err
}
