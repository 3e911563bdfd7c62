package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

type txnCommand struct {
	*Remote
}

func newTxn() *cobra.Command {
	t := &txnCommand{}
	cmd := &cobra.Command{
		Use:   "txn [FILE | -]",
		Short: "Run a transaction, written as JSON",
		Long: `Run a transaction and print its result. The transaction is read from a file, or from
standard input. Both are in the JSON of POST /v1/txn, which docs/reference/http-api.md describes.
If a compare does not hold, the else branch runs, and the exit code is 3.`,
		Example: `  miruvor txn transfer.json
  echo '{"then": [{"put": {"key": "a", "value": "1"}}, {"delete": {"key": "b"}}]}' | miruvor txn`,
		Args: cobra.MaximumNArgs(1),
		RunE: t.run,
	}
	t.Remote = AddRemote(cmd)
	return term.AcceptJSON(cmd)
}

func (t *txnCommand) run(cmd *cobra.Command, args []string) error {
	req, err := readTxn(cmd, args)
	if err != nil {
		return err
	}
	return t.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		resp, err := client.Txn(ctx, req)
		if err != nil {
			return err
		}
		text := append(kvjson.AppendTxnResult(nil, &req, &resp), '\n')
		if _, err := cmd.OutOrStdout().Write(text); err != nil {
			return err
		}
		if !resp.Succeeded {
			return term.Nof("condition not met: the else branch ran")
		}
		return nil
	})
}

// readTxn reads a transaction from a file or standard input.
func readTxn(cmd *cobra.Command, args []string) (kv.TxnRequest, error) {
	path := term.StandardInput
	if len(args) == 1 {
		path = args[0]
	}
	if strings.HasPrefix(path, "{") {
		return kv.TxnRequest{},
			term.Usagef("txn reads its JSON from a file or standard input, as in: " +
				"echo '{…}' | miruvor txn")
	}
	name, text, err := term.ReadInput(cmd, path)
	if err != nil {
		return kv.TxnRequest{}, err
	}
	var j kvjson.Txn
	if err := kvjson.Decode(text, &j); err != nil {
		return kv.TxnRequest{}, fmt.Errorf("%s: %w", name, err)
	}
	req, err := j.Decode()
	if err != nil {
		return req, fmt.Errorf("%s: %w", name, err)
	}
	return req, nil
}
