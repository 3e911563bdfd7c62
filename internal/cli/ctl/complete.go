package ctl

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// The maximum number of keys in a completion, and its time limit.
const (
	completedKeys = 50
	completeMax   = time.Second
)

// completeKeys offers keys of the cluster for the first argument.
func (r *Remote) completeKeys(
	cmd *cobra.Command, args []string, typed string,
) ([]string, cobra.ShellCompDirective) {
	const directive = cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	cmd.SetIn(strings.NewReader("")) // a prompt for a password would not be visible
	if len(args) > 0 || cmd.PreRunE(cmd, args) != nil {
		return nil, directive
	}
	client, err := r.open()
	if err != nil {
		return nil, directive
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), completeMax)
	defer cancel()
	resp, err := client.Range(ctx, kv.RangeRequest{
		Range: kv.PrefixRange([]byte(typed)), Limit: completedKeys, KeysOnly: true,
	})
	if err != nil {
		return nil, directive
	}
	var keys []string
	for i := range resp.KVs {
		if key := string(resp.KVs[i].Key); term.Printable([]byte(key)) == key {
			keys = append(keys, key)
		}
	}
	return keys, directive
}
