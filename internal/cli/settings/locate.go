package settings

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/lazy"
)

var (
	// mentionedFlag matches a flag in an error.
	mentionedFlag = lazy.Regexp(`--([a-z][a-z-]+)`)
	// leadingSetting matches the setting that an error begins with.
	leadingSetting = lazy.Regexp(`^([a-z][a-z-]+): `)
)

// Locate adds the file and the line to errors about settings in the file, and removes
// the dashes, which a file does not have.
func (s *Settings) Locate(err error) error {
	var located []error
	for _, problem := range term.Problems(err) {
		text := problem.Error()
		name := s.settingOf(text)
		if name == "" {
			located = append(located, problem)
			continue
		}
		text = mentionedFlag().ReplaceAllStringFunc(text, func(flag string) string {
			return cmp.Or(s.find(flag[2:]), flag)
		})
		if !strings.Contains(text, name) {
			text = name + ": " + text
		}
		located = append(located,
			s.source.errorf(s.inForce[name].number, "%w", term.Reword(problem, text)))
	}
	return errors.Join(located...)
}

// settingOf returns the setting of the file that an error is about, or "".
func (s *Settings) settingOf(text string) string {
	mentioned := mentionedFlag().FindAllStringSubmatch(text, -1)
	mentioned = append(mentioned, leadingSetting().FindAllStringSubmatch(text, -1)...)
	for _, match := range mentioned {
		if _, isOfFile := s.inForce[match[1]]; isOfFile {
			return match[1]
		}
	}
	// An error about an unreadable file has only its path.
	for _, name := range slices.Sorted(maps.Keys(s.inForce)) {
		path := s.flags.Lookup(name).Value.String()
		if strings.HasSuffix(name, "-file") && path != "" && strings.Contains(text, path) {
			return name
		}
	}
	return ""
}
