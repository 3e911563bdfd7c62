// Package settings reads the configuration of a node from flags, environment variables and a
// YAML file. It reports all errors at once, each with its source, and suggests the right name for
// a wrong one.
package settings

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/notation"
)

// Settings are flags that can also be set in the environment and in a YAML
// file. A flag wins over the environment, the environment over the file.
//
// A flag's invalid value does not end the parsing at once: it is kept, so that load can
// return all errors.
type Settings struct {
	flags *pflag.FlagSet
	// file is the name of the flag for the file; it can't be set in a file.
	file     string
	problems []error
	// Warnings are about variables that no command reads.
	Warnings []string
	// source is the file, nil if there is none. inForce has its lines that no flag or
	// variable overrides.
	source  *settingsFile
	inForce map[string]fileLine
	// Given has the settings that a flag, a variable or the file sets.
	Given map[string]bool
}

// newSettings returns the settings of flags, which must be complete. The flag called
// file names the file.
func newSettings(flags *pflag.FlagSet, file string) *Settings {
	s := &Settings{flags: flags, file: file}
	flags.VisitAll(func(f *pflag.Flag) {
		f.Value = &keptValue{Value: term.Tolerant(f.Value), name: f.Name, settings: s}
		f.Usage += "\n[" + term.EnvName(f.Name) + "]"
	})
	return s
}

// keptValue is a flag's value that keeps its errors for later.
type keptValue struct {
	pflag.Value
	name     string
	settings *Settings
}

// Set implements pflag.Value. It never fails.
func (v *keptValue) Set(text string) error {
	v.settings.set(v.Value, "--"+v.name, text)
	return nil
}

func (s *Settings) set(value pflag.Value, source, text string) {
	if err := value.Set(text); err != nil {
		s.problems = append(s.problems, fmt.Errorf("%s is %q: %w", source, text, err))
	}
}

// Load sets the settings that no flag has set, and returns all errors. environ has the
// form of os.Environ; an empty variable counts as missing.
func (s *Settings) Load(environ []string) error {
	variables := term.VariablesOf(environ)
	fromFile := map[string]fileLine{}
	path := s.flags.Lookup(s.file).Value.String()
	if path == "" {
		path = variables[term.EnvName(s.file)]
	}
	file, err := s.openFile(path)
	if err != nil {
		s.problems = append(s.problems, err)
	} else if file != nil {
		fromFile = s.settingsOf(file)
		if file.isEmpty {
			s.Warnings = append(s.Warnings, file.path+" is empty: it sets nothing")
		}
	}
	s.source, s.inForce = file, map[string]fileLine{}
	s.Given = map[string]bool{}
	s.flags.VisitAll(func(f *pflag.Flag) {
		kept, ok := f.Value.(*keptValue)
		line, inFile := fromFile[f.Name]
		text := variables[term.EnvName(f.Name)]
		s.Given[f.Name] = f.Changed || text != "" || inFile
		if f.Changed && f.Value.String() == "" && slices.Contains(lostForGood, f.Name) {
			s.Warnings = append(s.Warnings, fmt.Sprintf("--%s is empty, as from a variable that "+
				"is not set: the default is used", f.Name))
		}
		switch {
		case !ok || f.Changed || f.Name == s.file:
		case text != "":
			s.set(kept.Value, term.EnvName(f.Name), text)
		case inFile:
			s.inForce[f.Name] = line
			s.setFromFile(kept.Value, file, line)
		}
	})
	s.checkVariables(variables, s.Given)
	s.checkEncryption(environ)
	if len(s.problems) > 0 {
		for _, warning := range s.Warnings {
			s.problems = append(s.problems, errors.New(warning))
		}
	}
	return errors.Join(s.problems...)
}

// checkEncryption refuses an empty backup-encrypt-to, as from a command that has failed. The node
// would write plaintext.
func (s *Settings) checkEncryption(environ []string) {
	const name = "backup-encrypt-to"
	isNamed := s.Given[name] || slices.ContainsFunc(environ, func(entry string) bool {
		return strings.HasPrefix(entry, term.EnvName(name)+"=")
	})
	if f := s.flags.Lookup(name); isNamed && f != nil && f.Value.String() == "[]" {
		s.problems = append(s.problems,
			errors.New(name+" is empty; leave it out for unencrypted backups"))
	}
}

// openFile reads the file at path, which may be empty.
func (s *Settings) openFile(path string) (*settingsFile, error) {
	if path == "" {
		return nil, nil //nolint:nilnil // no file is no error
	}
	path, err := term.AtHome(path)
	if err != nil {
		return nil, fmt.Errorf("--%s is %q: %w", s.file, path, err)
	}
	file, err := readSettingsFile(path)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", s.file, err)
	}
	return file, nil
}

// settingsOf returns the lines of a file by their flags. It records an error for each
// unknown name.
func (s *Settings) settingsOf(file *settingsFile) map[string]fileLine {
	lines := map[string]fileLine{}
	for _, line := range file.lines {
		name := s.find(line.name)
		if name != "" && name != s.file {
			lines[name] = line
			continue
		}
		advice := "miruvor start --help lists all"
		if what := misleading(line.name); what != "" {
			advice = what
		} else if meant := Suggest(line.name, s.names()); meant != nil {
			items, _ := itemsOf(line.value, 0)
			advice = meant.Advice("", ": ", strings.Join(items, ","))
		}
		s.problems = append(s.problems,
			file.errorf(line.number, "%q is no setting; %s", line.name, advice))
	}
	return lines
}

// names returns the names of all settings.
func (s *Settings) names() []string {
	var names []string
	s.flags.VisitAll(func(f *pflag.Flag) {
		if _, ok := f.Value.(*keptValue); ok && f.Name != s.file && f.Name != "help" {
			names = append(names, f.Name)
		}
	})
	return names
}

// find returns the setting that name means, ignoring case and separators between words,
// or "".
func (s *Settings) find(name string) string {
	for _, known := range s.names() {
		if notation.Fold(known) == notation.Fold(name) {
			return known
		}
	}
	return ""
}

// listValue is a flag that accepts the items of a list separately.
type listValue interface{ setItems(items []string) error }

func (s *Settings) setFromFile(value pflag.Value, file *settingsFile, line fileLine) {
	items, err := itemsOf(line.value, 0)
	if err == nil && value.Type() != (*memberList)(nil).Type() {
		err = hasNoMapping(line.value)
	}
	if err != nil {
		s.problems = append(s.problems, file.place(line.name, err))
		return
	}
	text := strings.Join(items, ",")
	if list, ok := value.(listValue); ok && resolved(line.value).Kind == yaml.SequenceNode {
		err = list.setItems(items)
	} else {
		err = value.Set(text)
	}
	if err != nil {
		s.problems = append(s.problems,
			file.errorf(line.number, "%s is %q: %w", line.name, text, err))
	}
}

// TolerateForms makes all flags of cmd, and of the commands below it, accept all forms.
func TolerateForms(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, ok := f.Value.(*keptValue); ok {
			return // it already does
		}
		f.Value = term.Tolerant(f.Value)
		if f.DefValue == "0s" {
			f.DefValue = "0" // the help leaves out 0
		}
	})
	for _, sub := range cmd.Commands() {
		TolerateForms(sub)
	}
}
