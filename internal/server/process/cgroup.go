package process

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// groupLimits returns the limits that this process's control groups and their parents have for a
// controller. They are in one file with version 1, and in others with version 2.
func groupLimits(root fs.FS, controller, v1 string, v2 ...string) (limits []int64) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, ok := strings.Cut(rest, ":")
		switch {
		case !ok:
		case controllers == "":
			limits = append(limits, readLimits(root, "sys/fs/cgroup", group, v2...)...)
		case slices.Contains(strings.Split(controllers, ","), controller):
			limits = append(limits, readLimits(root, "sys/fs/cgroup/"+controller, group, v1)...)
		}
	}
	return limits
}

// readLimits returns the positive numbers with which some files of a group and of its parents
// begin. In a container the container's own group is often at the top, whatever its path is
// outside.
func readLimits(root fs.FS, mount, group string, files ...string) (limits []int64) {
	for dir := path.Join("/", group); ; dir = path.Dir(dir) {
		for _, file := range files {
			text, _ := fs.ReadFile(root, path.Join(mount, dir, file))
			first, _, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
			// No limit is "max", or -1.
			if limit, err := strconv.ParseInt(first, 10, 64); err == nil && limit > 0 {
				limits = append(limits, limit)
			}
		}
		if dir == "/" {
			return limits
		}
	}
}
