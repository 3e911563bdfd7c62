package settings

import (
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/server/etcdflags"
)

// ReadEtcdFile reads etcd's configuration file. As in etcd, unknown names are no error.
func ReadEtcdFile(path string) (values etcdflags.Values, unknown []string, err error) {
	file, err := readSettingsFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("--config-file: %w", err)
	}
	values = etcdflags.Values{}
	var problems []error
	take := func(section string, line fileLine) {
		items, err := itemsOf(line.value, 0)
		known := true
		if isNothing(resolved(line.value)) {
			return // it counts as no line
		}
		if err == nil {
			known, err = values.SetFromFile(section, line.name, strings.Join(items, ","))
		}
		if !known {
			unknown = append(unknown, line.name)
		}
		if err != nil {
			problems = append(problems, file.errorf(line.number, "%w", err))
		}
	}
	for _, line := range file.lines {
		if !etcdflags.IsSection(line.name) {
			take("", line)
			continue
		}
		members, err := membersOf(resolved(line.value), 0)
		if err != nil {
			problems = append(problems, file.place(line.name, err))
		}
		for _, member := range members {
			take(line.name, member)
		}
	}
	return values, unknown, errors.Join(problems...)
}
