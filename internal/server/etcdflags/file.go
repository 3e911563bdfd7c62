package etcdflags

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/miruvor/miruvor/internal/notation"
)

// configFile collects what a configuration file says.
type configFile struct {
	values   Values
	unknown  []string
	problems []error
}

// ReadFile reads a configuration file with etcd's own parser, so that it means the same: yes is
// true, and the last of two equal keys wins. As in etcd, unknown keys are no error.
func ReadFile(path string) (values Values, unknown []string, err error) {
	data, err := notation.ReadText(path)
	if err != nil {
		return nil, nil, fmt.Errorf("--config-file: %w", err)
	}
	var top map[string]any
	err = yaml.Unmarshal(data, &top, func(d *json.Decoder) *json.Decoder {
		d.UseNumber()
		return d
	})
	f := configFile{values: Values{}, problems: []error{err}}
	f.read("", top)
	if err := errors.Join(f.problems...); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return f.values, f.unknown, nil
}

func (f *configFile) read(section string, entries map[string]any) {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		name, text := strings.ToLower(key), textOf(entries[key])
		inner, isMapping := entries[key].(map[string]any)
		if _, isSection := sections[name]; isMapping && (isSection || section != "") {
			f.read(cmp.Or(section, name), inner)
		} else if text != "" {
			known, err := f.values.SetFromFile(section, name, text)
			if f.problems = append(f.problems, err); !known {
				f.unknown = append(f.unknown, key)
			}
		}
	}
}

// textOf returns a value as a flag would have it.
func textOf(value any) string {
	var items []string
	switch value := value.(type) {
	case nil:
	case []any:
		for _, item := range value {
			items = append(items, textOf(item))
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			items = append(items, key+"="+textOf(value[key]))
		}
	default:
		return strings.TrimRight(fmt.Sprint(value), "\n")
	}
	return strings.Join(items, ",")
}
