package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/bulk"
	"github.com/miruvor/miruvor/internal/cli/pairfile"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

type loadCommand struct {
	*Remote
	*term.KeySyntax
	output  *term.Choice
	options pairfile.Options
	prefix  string
	dryRun  bool
}

func newLoad() *cobra.Command {
	l := &loadCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "load FILE | -",
		Short: "Put the keys and values of a CSV, JSON or key=value file",
		Long: `Put the keys and values of a file, or of standard input. The file is read to its end
first: if a line is wrong, nothing is written.

CSV needs a column for the key and one for the value; without --value-column, a row of
more than two columns is stored as a JSON object. JSON is one object after the other, as
scan -o json and dump write them, an array of these, or one object that maps keys to
values. What consul kv export and etcdctl get -w json write is decoded, and a .properties
file is read as Java reads it. Values stay as they are typed: 007 is 007, and $HOME is not
expanded. A file with further columns or fields is refused, unless --drop names them.
With --value-column that holds only for lease, ttl, flags and session.`,
		Example: `  miruvor load settings.env --prefix app/
  miruvor load stock.csv --key-column id --value-column price --dry-run
  miruvor load users.jsonl --key-column email --prefix users/
  consul kv export app/ | miruvor load -
  zcat pairs.csv.gz | miruvor load - --format csv`,
		Args: cobra.ExactArgs(1),
		RunE: l.run,
	}
	l.Remote, l.KeySyntax = AddRemote(cmd), term.AddKeySyntax(cmd)
	flags, o := cmd.Flags(), &l.options
	flags.StringVar(&l.prefix, "prefix", "", "put this before each key")
	flags.BoolVar(&l.dryRun, "dry-run", false, "read the file, and print what would be written")
	flags.StringVar(&o.Format, "format", "",
		"csv, json, env (key=value) or properties, else by\nname or content")
	flags.StringVar(&o.Encoding, "encoding", "",
		"such as windows-1252, if the file is not UTF-8 and\nhas no byte order mark")
	flags.StringVar(&o.Key, "key-column", "", "column or field with the key, by name or number")
	flags.StringVar(&o.Value, "value-column", "", "column or field with the value")
	flags.StringVar(&o.Separator, "separator", "", "what separates the columns of CSV")
	flags.StringVar(&o.Header, "header", "",
		"whether the first row of CSV names the columns: yes or no")
	flags.StringVar(&o.Dotenv, "dotenv", "",
		"whether quotes and comments of key=value are those of\na .env file: yes or no")
	flags.StringVar(&o.Base64, "base64", "",
		"whether JSON is in base64, as from etcd or Consul: yes, no,\nor values for plain keys")
	flags.StringSliceVar(&o.Drop, "drop", nil,
		"fields or columns that may be lost, such as lease or flags")
	flags.BoolVar(&o.Trim, "trim", false, "remove spaces around keys, values and cells")
	term.AddChoice(cmd, l.output, "output", "o", "output format")
	return cmd
}

// decisions has the flags for ambiguous files, by the option of pairfile.
var decisions = map[string]string{
	"format":    "--format csv, json, env or properties",
	"encoding":  "--encoding windows-1252, for example",
	"separator": `--separator ";", for example`,
	"key":       "--key-column NAME",
	"value":     "--value-column NAME",
	"header":    "--header yes or no",
	"dotenv":    "--dotenv yes or no",
	"base64":    "--base64 values, yes (keys too) or no",
	"drop":      "--drop NAME",
}

// otherWords are other words that people use for the values of flags.
var otherWords = map[string]string{
	"true": "yes", "false": "no", "jsonl": pairfile.JSON, "ndjson": pairfile.JSON,
	"tsv": pairfile.CSV, "dotenv": pairfile.Env,
}

func (l *loadCommand) check() error {
	for _, c := range []struct {
		flag  string
		value *string
		words []string
	}{
		{"format", &l.options.Format, []string{
			pairfile.CSV, pairfile.JSON, pairfile.Env, pairfile.Properties,
		}},
		{"header", &l.options.Header, []string{"yes", "no"}},
		{"base64", &l.options.Base64, []string{"yes", "no", pairfile.Base64Values}},
		{"dotenv", &l.options.Dotenv, []string{"yes", "no"}},
	} {
		word := strings.ToLower(strings.TrimSpace(*c.value))
		word = cmp.Or(otherWords[word], word)
		if word != "" && !slices.Contains(c.words, word) {
			return term.Usagef("--%s is %q, it must be one of %s", c.flag, *c.value,
				strings.Join(c.words, ", "))
		}
		*c.value = word
	}
	return nil
}

func (l *loadCommand) run(cmd *cobra.Command, args []string) error {
	if err := l.check(); err != nil {
		return err
	}
	in, err := term.OpenInput(cmd, args[0])
	if err != nil {
		return err
	}
	defer in.Close()
	file, name := in.File, in.Name
	if file == nil && !l.dryRun {
		// Data from a pipe is stored, since it is read twice.
		if file, err = filesort.Temporary(""); err != nil {
			return err
		}
		defer filesort.Discard(file)
		if _, err := io.Copy(file, in); err != nil {
			return term.Ended(cmd.Context(), fmt.Errorf("%s: %w", name, err))
		}
	}
	var from io.Reader = in
	if file != nil {
		from = term.Interruptible(cmd.Context(), file)
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	found, err := l.look(name, from)
	if err != nil {
		return term.Ended(cmd.Context(), refused(name, err))
	}
	if l.dryRun {
		return l.printPlan(cmd.OutOrStdout(), found)
	}
	found.warn(cmd.ErrOrStderr())
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return l.write(cmd, name, from, found)
}

// each calls f with all pairs of a file, and returns the reader at its end.
func (l *loadCommand) each(
	name string, from io.Reader, f func(*pairfile.Pair) error,
) (*pairfile.Reader, error) {
	r, err := pairfile.NewReader(name, from, &l.options)
	if err != nil {
		return nil, err
	}
	for {
		pair, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			return r, nil
		case err != nil:
			return nil, err
		}
		pair.Key = append([]byte(l.prefix), pair.Key...)
		if err := f(&pair); err != nil {
			return nil, err
		}
	}
}

// refused adds the file to an error, and the flag that resolves it if there is one.
func refused(file string, err error) error {
	if c, ok := errors.AsType[*pairfile.Choice](err); ok {
		return term.Usagef("%s: %w, with %s", file, err,
			strings.Replace(decisions[c.Option], "NAME", cmp.Or(c.Field, "NAME"), 1))
	}
	return fmt.Errorf("%s: %w", file, err)
}

// write puts all pairs of a file that look has read before.
func (l *loadCommand) write(
	cmd *cobra.Command, name string, from io.Reader, plan *loadPlan,
) error {
	client, err := l.open()
	if err != nil {
		return err
	}
	defer client.Close()
	meter := term.NewMeter(cmd.ErrOrStderr(), "keys", plan.pairs)
	w := bulk.NewLoader(client, l.timeout, meter.Set)
	_, err = l.each(name, from, func(p *pairfile.Pair) error { return w.Add(cmd.Context(), p) })
	if err == nil {
		err = w.Flush(cmd.Context())
	}
	meter.End()
	if w.Unsure {
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: warning: a transaction that got no answer may "+
			"still take effect; see that all nodes answer before you change or delete these keys")
	}
	if err != nil {
		err = term.Ended(cmd.Context(), err)
		if errors.Is(err, term.ErrInterrupted) {
			fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: %s of %s were written\n",
				notation.Grouped(w.Done), counted(plan.pairs, "key"))
			return err
		}
		return fmt.Errorf("%s: %w; %s of %s were written", name, err, notation.Grouped(w.Done),
			counted(plan.pairs, "key"))
	}
	if l.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), struct {
			Revision kv.Revision `json:"revision"`
			Keys     int64       `json:"keys"`
		}{w.Revision, w.Done})
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "revision %d, put %s\n", w.Revision,
		counted(w.Done, "key"))
	return err
}
