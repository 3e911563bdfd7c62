package ctl

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/expiring"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

type putCommand struct {
	*Remote
	*term.KeySyntax
	condition
	output *term.Choice
	file   string
	lease  string
	ttl    string
}

func newPut() *cobra.Command {
	p := &putCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "put KEY [VALUE | -]",
		Short: "Set a key to a value",
		Long: `Set a key to a value, which is an argument, a file, or standard input if it is -.
The bytes are stored as they are. If the key or the value begins with -- and a letter,
write -- before the key.`,
		Example: `  miruvor put greeting hello
  miruvor put photo --file photo.jpg
  date | miruvor put now -
  miruvor put lock me --if-absent
  miruvor put -- note --draft
  miruvor put session/ann here --ttl 10m`,
		Args: cobra.RangeArgs(1, 2),
		RunE: p.run,
	}
	p.Remote, p.KeySyntax = AddRemote(cmd), term.AddKeySyntax(cmd)
	cmd.ValidArgsFunction = p.completeKeys
	term.AddPath(cmd.Flags(), &p.file, "file", "",
		"the file that holds the value, - for standard input")
	cmd.Flags().StringVar(&p.lease, "lease", "", "attach the key to this lease")
	cmd.Flags().StringVar(&p.ttl, "ttl", "", "delete the key after this time, such as 60 or 10m")
	cmd.Flags().BoolVar(&p.absent, "if-absent", false, "only if there is no such key")
	addRevisionCondition(cmd, &p.condition)
	term.AddChoice(cmd, p.output, "output", "o", "output format")
	return cmd
}

func (p *putCommand) run(cmd *cobra.Command, args []string) error {
	if err := p.condition.check(); err != nil {
		return err
	}
	key, err := p.One(args[0])
	if err != nil {
		return err
	}
	value, err := p.value(cmd, args[1:])
	if err != nil {
		return err
	}
	put := &kv.PutRequest{Key: key, Value: value}
	// In etcdctl, 0 means no lease. An empty value is an unset variable of a script.
	if cmd.Flags().Changed("lease") && p.lease != "0" {
		if put.Lease, err = parseLease("--lease", p.lease); err != nil {
			return err
		}
	}
	var ttl int64
	if cmd.Flags().Changed("ttl") {
		if ttl, err = notation.TTL(p.ttl); err != nil {
			return term.Usagef("--ttl is %q, %v", p.ttl, err)
		}
		if put.Lease != 0 {
			return term.Usagef("--ttl makes a lease, so it excludes --lease")
		}
	}
	return p.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		return p.put(ctx, cmd.OutOrStdout(), client, put, ttl)
	})
}

// put puts a key, with a lease of its own unless ttl is 0.
func (p *putCommand) put(
	ctx context.Context, out io.Writer, store kv.Store, put *kv.PutRequest, ttl int64,
) (err error) {
	var resp kv.TxnResponse
	write := func() (_ bool, err error) {
		resp, err = store.Txn(ctx, p.guard(put.Key, kv.Op{Put: put}))
		return resp.Succeeded, err
	}
	switch {
	case ttl == 0:
		_, err = write()
	case p.absent || p.revision != 0:
		err = expiring.Put(ctx, store, put, ttl, write)
	default:
		err = expiring.Refresh(ctx, store, put, ttl, write)
	}
	switch {
	case err != nil:
		return noLease(put.Lease, err)
	case resp.Succeeded:
		return p.answer(out, resp.Revision, resp.Results[0].Put.Version)
	}
	return p.refused(p.Show(put.Key), &resp)
}

// value returns the value from the argument, the file or standard input.
func (p *putCommand) value(cmd *cobra.Command, args []string) ([]byte, error) {
	switch {
	case p.file != "" && len(args) > 0:
		return nil, term.Usagef("VALUE and --file exclude each other")
	case p.file != "":
		_, value, err := term.ReadInput(cmd, p.file)
		if err != nil {
			err = fmt.Errorf("--file: %w", err)
		}
		return value, err
	case len(args) == 0:
		return nil, term.Usagef("VALUE is missing; - reads it from standard input, --file from a " +
			"file, and one that could be a flag needs -- before KEY")
	case args[0] == term.StandardInput:
		_, value, err := term.ReadInput(cmd, term.StandardInput)
		return value, err
	}
	return []byte(args[0]), nil
}

func (p *putCommand) answer(out io.Writer, revision kv.Revision, version int64) error {
	if p.output.Value == term.OutputJSON {
		return term.PrintJSON(out, struct {
			Revision kv.Revision `json:"revision"`
			Version  int64       `json:"version"`
		}{revision, version})
	}
	_, err := fmt.Fprintf(out, "revision %d, version %d\n", int64(revision), version)
	return err
}
