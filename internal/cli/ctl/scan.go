package ctl

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/cli/valuetext"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

type scanCommand struct {
	*Remote
	*keyRange
	*reading
	output   *term.Choice
	file     string
	limit    int
	keysOnly bool
	reverse  bool
	count    bool
	// dropsLeases is dump's --drop lease.
	dropsLeases bool
}

func newScan() *cobra.Command {
	s := &scanCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "scan",
		Short: "Print a range of keys, all as of one revision",
		Long: `Print a range of keys, all as of one revision. Without --prefix, --start and --end it
is every key. The table shortens long values; -o json prints them in full, one key on
each line.`,
		Example: `  miruvor scan user/
  miruvor scan --start a --end m --keys-only
  miruvor scan -o json --file backup.ndjson`,
		RunE: func(cmd *cobra.Command, _ []string) error { return s.run(cmd, nil) },
	}
	term.TakeArgument(cmd, "PREFIX", "prefix")
	s.addFlags(cmd)
	cmd.ValidArgsFunction = s.completeKeys
	term.AddPath(cmd.Flags(), &s.file, "file", "", "write to this file, which must not exist yet")
	return cmd
}

// keysOf is keyOrKeys, but scan has already taken its argument for --prefix.
func (s *scanCommand) keysOf(args []string) (kv.Range, error) {
	if s.given() {
		return s.keys()
	}
	return s.keyOrKeys(args)
}

func (s *scanCommand) addFlags(cmd *cobra.Command) {
	s.Remote, s.keyRange = AddRemote(cmd), addKeyRange(cmd)
	s.reading = addReading(cmd, s.Remote, s.keysOf)
	flags := cmd.Flags()
	flags.IntVar(&s.limit, "limit", 0, "maximum number of keys, 0 for all")
	flags.BoolVar(&s.keysOnly, "keys-only", false, "print keys without values")
	flags.BoolVar(&s.reverse, "reverse", false, "descending order; --limit counts from the end")
	flags.BoolVar(&s.count, "count", false, "print only the number of keys")
	term.AddChoice(cmd, s.output, "output", "o", "output format")
}

// run prints the keys selected by the flags, or the single key in args.
func (s *scanCommand) run(cmd *cobra.Command, args []string) error {
	req, err := s.request(args)
	if err != nil {
		return err
	}
	if s.count {
		return s.printCount(cmd, req)
	}
	client, err := s.open()
	if err != nil {
		return err
	}
	defer client.Close()
	if s.file == "" {
		return term.Ended(cmd.Context(),
			s.print(cmd, client, req, cmd.OutOrStdout(), &term.Meter{}))
	}
	return term.Ended(cmd.Context(), s.printToFile(cmd, client, req))
}

func (s *scanCommand) request(args []string) (kv.RangeRequest, error) {
	if s.limit < 0 {
		return kv.RangeRequest{}, term.Usagef("--limit is %d, it must not be negative", s.limit)
	}
	keys, err := s.keys()
	if len(args) == 1 {
		var key []byte
		key, err = s.One(args[0])
		keys = kv.PointRange(key)
	}
	if err != nil {
		return kv.RangeRequest{}, err
	}
	req, err := s.reading.request(keys)
	req.Limit, req.KeysOnly, req.Reverse = s.limit, s.keysOnly, s.reverse
	return req, err
}

func (s *scanCommand) printCount(cmd *cobra.Command, req kv.RangeRequest) error {
	req.CountOnly = true
	return s.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		resp, err := client.Range(ctx, req)
		if err != nil {
			return err
		}
		if s.output.Value == term.OutputJSON {
			return term.PrintJSON(cmd.OutOrStdout(), struct {
				Revision kv.Revision `json:"revision"`
				Count    int64       `json:"count"`
			}{resp.Revision, resp.Count})
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), resp.Count)
		return err
	})
}

// printToFile writes the keys to a new file, and deletes it after an error.
func (s *scanCommand) printToFile(
	cmd *cobra.Command, client *httpclient.Client, req kv.RangeRequest,
) error {
	total, err := s.total(cmd, client, req)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(s.file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil && cmd.Flags().Lookup("file") != nil {
		err = fmt.Errorf("--file: %w", err)
	}
	if err != nil {
		return err
	}
	progress := term.NewMeter(cmd.ErrOrStderr(), "keys", total)
	err = s.print(cmd, client, req, file, progress)
	progress.End()
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(s.file))
	}
	return nil
}

// total returns the approximate number of keys, for the progress.
func (s *scanCommand) total(
	cmd *cobra.Command, client *httpclient.Client, req kv.RangeRequest,
) (int64, error) {
	if !term.IsTerminal(cmd.ErrOrStderr()) {
		return -1, nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
	defer cancel()
	req.CountOnly = true
	resp, err := client.Range(ctx, req)
	if req.Limit > 0 {
		return min(resp.Count, int64(req.Limit)), err
	}
	return resp.Count, err
}

// print writes the keys of req to out. It fails if a page takes too long.
func (s *scanCommand) print(
	cmd *cobra.Command, client *httpclient.Client, req kv.RangeRequest, out io.Writer,
	m *term.Meter,
) error {
	ctx, cancel := context.WithCancelCause(cmd.Context())
	defer cancel(nil)
	watchdog := time.AfterFunc(s.timeout, func() {
		cancel(fmt.Errorf("nothing came for %v", s.timeout))
	})
	defer watchdog.Stop()
	printer := s.printer(out)
	done := int64(0)
	for pair, err := range client.Scan(ctx, req) {
		if err == nil {
			err = printer.print(&pair)
		}
		if err != nil {
			return errors.Join(cmp.Or(context.Cause(ctx), err), printer.end())
		}
		watchdog.Reset(s.timeout)
		done++
		m.Set(done)
	}
	return printer.end()
}

// pairPrinter prints keys one by one.
type pairPrinter interface {
	print(pair *kv.KeyValue) error
	end() error
}

// outputBytes is how much is printed at once.
const outputBytes = 64 << 10

func (s *scanCommand) printer(out io.Writer) pairPrinter {
	if s.output.Value == term.OutputJSON {
		return &jsonPrinter{out: bufio.NewWriterSize(out, outputBytes), keysOnly: s.keysOnly}
	}
	if writer := fileWriters[s.output.Value]; writer != nil {
		return &filePrinter{to: writer(out), dropsLeases: s.dropsLeases}
	}
	buffered := bufio.NewWriterSize(out, outputBytes)
	return &tablePrinter{
		out: buffered, table: tabwriter.NewWriter(buffered, 0, 0, 2, ' ', 0),
		syntax: s.KeySyntax, keysOnly: s.keysOnly, decodes: term.IsTerminal(out),
	}
}

// jsonPrinter prints a line of JSON for each key.
type jsonPrinter struct {
	out      *bufio.Writer
	line     []byte
	keysOnly bool
}

func (p *jsonPrinter) print(pair *kv.KeyValue) error {
	p.line = append(kvjson.AppendKeyValue(p.line[:0], pair, p.keysOnly), '\n')
	_, err := p.out.Write(p.line)
	return err
}

func (p *jsonPrinter) end() error { return p.out.Flush() }

// The limits of a table.
const (
	shownValueMax = 60
	// alignedRows is the number of rows that are held back to align their columns.
	alignedRows = 1000
)

// valueCell returns a value for a table. With decodes, an object of Kubernetes is only named.
func valueCell(value []byte, decodes bool) string {
	if decodes {
		if object, ok := valuetext.Kubernetes(value); ok {
			value = fmt.Appendf(nil, "(%s %s, %s)", object.APIVersion, object.Kind,
				notation.Size(int64(len(value))))
		}
	}
	return term.Excerpt(value, shownValueMax)
}

// tablePrinter prints a table with columns that are aligned over some rows.
type tablePrinter struct {
	table *tabwriter.Writer
	// out is below table, which writes each cell by itself.
	out      *bufio.Writer
	syntax   *term.KeySyntax
	keysOnly bool
	decodes  bool
	rows     int
}

func (p *tablePrinter) print(pair *kv.KeyValue) error {
	if p.rows == 0 {
		if p.keysOnly {
			fmt.Fprintln(p.table, "KEY\tREVISION")
		} else {
			fmt.Fprintln(p.table, "KEY\tREVISION\tVALUE")
		}
	}
	p.rows++
	fmt.Fprintf(p.table, "%s\t%d", p.syntax.Show(pair.Key), int64(pair.ModRevision))
	if !p.keysOnly {
		fmt.Fprintf(p.table, "\t%s", valueCell(pair.Value, p.decodes))
	}
	if _, err := fmt.Fprintln(p.table); err != nil || p.rows%alignedRows != 0 {
		return err
	}
	return p.end()
}

func (p *tablePrinter) end() error {
	if err := p.table.Flush(); err != nil {
		return err
	}
	return p.out.Flush()
}
