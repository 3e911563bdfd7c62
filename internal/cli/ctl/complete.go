package ctl

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// The maximum number of keys in a completion, and its time limit.
const (
	completedKeys = 50
	completeMax   = time.Second
)

// nameLister returns names from the cluster. Those that do not begin with typed may be missing.
type nameLister func(ctx context.Context, c *httpclient.Client, typed string) ([]string, error)

// offer completes a word with names from the cluster, or with none if that fails.
func (r *Remote) offer(
	cmd *cobra.Command, typed string, list nameLister,
) ([]string, cobra.ShellCompDirective) {
	const directive = cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	cmd.SetIn(strings.NewReader("")) // a prompt for a password would not be visible
	if cmd.PreRunE(cmd, nil) != nil {
		return nil, directive
	}
	client, err := r.open()
	if err != nil {
		return nil, directive
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), completeMax)
	defer cancel()
	names, _ := list(ctx, client, typed)
	return slices.DeleteFunc(names, func(name string) bool {
		return name == "" || !strings.HasPrefix(name, typed) || term.Printable([]byte(name)) != name
	}), directive
}

// completeKeys offers keys for the first argument.
func (r *Remote) completeKeys(
	cmd *cobra.Command, args []string, typed string,
) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return cobra.NoFileCompletions(cmd, args, typed)
	}
	return r.offer(cmd, typed, keyNames)
}

// completeNames offers tenants or nodes to the commands that act on an existing one.
func (r *Remote) completeNames(
	cmd *cobra.Command, args []string, typed string,
) ([]string, cobra.ShellCompDirective) {
	list := map[string]nameLister{"tenant": tenantNames, "node": nodeNames}[cmd.Parent().Name()]
	namesNone := slices.Contains([]string{"create", "add", "list"}, cmd.Name())
	if list == nil || len(args) > 0 || namesNone {
		return cobra.NoFileCompletions(cmd, args, typed)
	}
	return r.offer(cmd, typed, list)
}

// completeTenants offers the values of --tenant.
func (r *Remote) completeTenants(
	cmd *cobra.Command, _ []string, typed string,
) ([]string, cobra.ShellCompDirective) {
	return r.offer(cmd, typed, tenantNames)
}

func keyNames(ctx context.Context, c *httpclient.Client, typed string) (keys []string, _ error) {
	resp, err := c.Range(ctx, kv.RangeRequest{
		Range: kv.PrefixRange([]byte(typed)), Limit: completedKeys, KeysOnly: true,
	})
	for i := range resp.KVs {
		keys = append(keys, string(resp.KVs[i].Key))
	}
	return keys, err
}

func tenantNames(ctx context.Context, c *httpclient.Client, _ string) (names []string, _ error) {
	tenants, err := c.Tenants(httpclient.InTenant(ctx, auth.DefaultTenant))
	for i := range tenants {
		names = append(names, tenants[i].Name)
	}
	return names, err
}

func nodeNames(ctx context.Context, c *httpclient.Client, _ string) (names []string, _ error) {
	nodes, err := c.Nodes(ctx)
	for i := range nodes {
		names = append(names, nodes[i].Name)
	}
	return names, err
}
