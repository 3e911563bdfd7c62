package process

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// groupLimits returns the limits that this process's control groups and their parents have for a
// controller. v1 and v2 say where each version has them: "FILE", or "FILE NAME" for a named line.
func groupLimits(root fs.FS, controller string, v1, v2 []string) (limits []int64) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, ok := strings.Cut(rest, ":")
		switch {
		case !ok:
		case controllers == "":
			limits = append(limits, readLimits(root, "sys/fs/cgroup", group, v2)...)
		case slices.Contains(strings.Split(controllers, ","), controller):
			limits = append(limits, readLimits(root, "sys/fs/cgroup/"+controller, group, v1)...)
		}
	}
	return limits
}

// readLimits returns the positive numbers at some places of a group and of its parents. In a
// container the container's own group is often at the top, whatever its path is outside.
func readLimits(root fs.FS, mount, group string, places []string) (limits []int64) {
	for dir := path.Join("/", group); ; dir = path.Dir(dir) {
		for _, place := range places {
			file, name, _ := strings.Cut(place, " ")
			text, _ := fs.ReadFile(root, path.Join(mount, dir, file))
			_, rest, _ := strings.Cut(string(text), name)
			// No limit is "max", or -1.
			var limit int64
			if _, err := fmt.Sscan(rest, &limit); err == nil && limit > 0 {
				limits = append(limits, limit)
			}
		}
		if dir == "/" {
			return limits
		}
	}
}
