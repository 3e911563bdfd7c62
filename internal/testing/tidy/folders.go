package tidy

import (
	"slices"
	"strings"
)

// folders are those of internal, from the bottom up.
var folders = []string{
	"lazy", "event", "notation", "pace", "sched", "loadgen", "kv", "admission", "timeline",
	"storage", "core", "net", "meter", "kvfake", "expiring", "versions", "hosting", "auth",
	"backup", "follow", "inspect", "node", "api", "server", "cli", "testing",
}

// foldersGoDown: a folder of internal imports only those before it, so no two import each other.
// Tests are exempt, and so are packages of shared tests, whose names end in "test".
func foldersGoDown(f *file) (found []Problem) {
	from := folderOf(f.dir())
	if from == "" || f.isTest() || strings.HasSuffix(f.dir(), "test") || room(f.dir()) == "" {
		return nil
	}
	if !slices.Contains(folders, from) {
		return []Problem{
			f.problem("folder", f.ast.Package, from, "enter %s in tidy/folders.go", from),
		}
	}
	for _, spec := range f.ast.Imports {
		target, ours := packageDir(importPath(spec.Path.Value))
		to := folderOf(target)
		if ours && slices.Index(folders, to) > slices.Index(folders, from) {
			found = append(found, f.problem("folder", spec.Pos(), target,
				"%s imports %s, which comes after it in tidy/folders.go", from, to))
		}
	}
	return found
}

// folderOf returns the folder of internal that has a package, or "".
func folderOf(dir string) string {
	rest, ok := strings.CutPrefix(dir, "internal/")
	if !ok {
		return ""
	}
	folder, _, _ := strings.Cut(rest, "/")
	return folder
}
