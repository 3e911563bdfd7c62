package ctl

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/pairfile"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// outputSheet is CSV with --spreadsheet.
const outputSheet = "spreadsheet"

// fileWriters has the formats that dump writes in addition to JSON.
var fileWriters = map[string]func(io.Writer) pairfile.Writer{
	pairfile.CSV: pairfile.NewCSVWriter, outputSheet: pairfile.NewSheetWriter,
	pairfile.Env: pairfile.NewEnvWriter, pairfile.Properties: pairfile.NewPropertiesWriter,
}

var rangeFlags = []string{"prefix", "start", "end"}

func newDump() *cobra.Command {
	s := &scanCommand{
		output: term.NewChoice(term.OutputJSON, pairfile.CSV, pairfile.Env, pairfile.Properties),
	}
	var forSheet bool
	var drop string
	cmd := &cobra.Command{
		Use:   "dump [FILE | -]",
		Short: "Write keys and values to a CSV, JSON or key=value file",
		Long: `Write a range of keys with their values to a new file, or to standard output,
all as of one revision. Without --prefix, --start and --end it is every key. The format
is that of the file's name: .csv, .jsonl, .env or .properties. miruvor load reads them all.

Only JSON can hold leases, and bytes that are no text. In CSV, text that a spreadsheet would
run as a formula has an apostrophe in front, which load removes. With --spreadsheet, text that
it would turn into a number or a date is written as ="007", which load reads as 007.

For a whole cluster with its leases, users and tenants, make a backup.`,
		Example: `  miruvor dump settings.csv --prefix app/
  miruvor dump for-excel.csv --spreadsheet
  miruvor dump --format env --prefix app/ > .env`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && args[0] != term.StandardInput {
				s.file = args[0]
			}
			isJSON := cmd.Flags().Changed("output")
			if isJSON && (forSheet || s.output.Value != term.OutputJSON) {
				return term.Usagef("--json excludes --spreadsheet and any other --format")
			}
			if s.file != "" && !isJSON && !cmd.Flags().Changed("format") {
				var err error
				if s.output.Value, err = dumpFormat(s.file); err != nil {
					return err
				}
			}
			if forSheet {
				isChosen := s.file != "" || cmd.Flags().Changed("format")
				if isChosen && s.output.Value != pairfile.CSV {
					return term.Usagef("--spreadsheet writes CSV: name the file .csv, or give " +
						"--format csv")
				}
				s.output.Value = outputSheet
			}
			s.dropsLeases = drop != ""
			err := s.run(cmd, nil)
			if err == nil && !slices.ContainsFunc(rangeFlags, cmd.Flags().Changed) {
				s.noteTenants(cmd, ", or save all with miruvor backup")
			}
			return err
		},
	}
	s.Remote, s.keyRange = AddRemote(cmd), addKeyRange(cmd)
	s.reading = addReading(cmd, s.Remote, func([]string) (kv.Range, error) { return s.keys() })
	term.AddChoice(cmd, s.output, "format", "", "format of the file")
	term.ChoiceVar(cmd, &drop, []string{"lease"}, "drop", "",
		"what a format other than JSON may lose")
	cmd.Flags().BoolVar(&forSheet, "spreadsheet", false,
		"write CSV in which a spreadsheet keeps 007 and 1.10 as text")
	return term.AcceptJSON(cmd)
}

// dumpFormat returns the format for a file, by its name.
func dumpFormat(file string) (string, error) {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".csv":
		return pairfile.CSV, nil
	case ".env":
		return pairfile.Env, nil
	case ".properties":
		return pairfile.Properties, nil
	case ".xlsx", ".xls", ".ods":
		return "", term.Usagef("%s would be no spreadsheet: name the file .csv, which these "+
			"programs open, and add --spreadsheet", file)
	}
	return term.OutputJSON, nil
}

// filePrinter prints keys in a format that load reads.
type filePrinter struct {
	to pairfile.Writer
	// dropsLeases lets keys with a lease pass, although these formats have no place for it.
	dropsLeases bool
}

func (p *filePrinter) print(pair *kv.KeyValue) error {
	if pair.Lease != 0 && !p.dropsLeases {
		return fmt.Errorf("the key %q has a lease, which this format can't hold, so a copy from "+
			"the file would never expire: dump to a .jsonl file, or add --drop lease", pair.Key)
	}
	return p.to.Write(pair.Key, pair.Value)
}

func (p *filePrinter) end() error { return p.to.Flush() }
