package ctl

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const dryRunUsage = "only show what would be lost"

// tenantDryRun is the JSON form of what a command would do to a tenant.
type tenantDryRun struct {
	Action string `json:"action"`
	Name   string `json:"name"`
	// Now is nil if the tenant would be created.
	Now    *kvjson.Tenant `json:"now,omitempty"`
	To     kv.Revision    `json:"to_revision,omitempty"`
	DryRun bool           `json:"dry_run"`
}

// printDryRun prints a plan. what is the object of its action.
func (c *tenantCommand) printDryRun(cmd *cobra.Command, plan tenantDryRun, what string) error {
	if plan.DryRun = true; c.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), plan)
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "it would %s %s\nnothing was changed\n",
		plan.Action, what)
	return err
}

func (c *restoreCommand) previewRewind(cmd *cobra.Command, name string, to kv.Revision) error {
	t, err := c.tenant(cmd, name)
	switch {
	case err != nil:
		return err
	case to > t.Revision:
		return kv.Invalid("the tenant has no revision %d yet, it is at %d", to, t.Revision)
	case to < t.Compacted:
		return kv.Because(kv.ErrCompacted, "the tenant is compacted up to revision %d", t.Compacted)
	}
	return c.printDryRun(cmd, tenantDryRun{Action: "rewind", Name: name, Now: &t, To: to},
		fmt.Sprintf("the tenant %s from revision %d to %d: the writes in between and its history "+
			"would remain only in a file", name, t.Revision, to))
}

// previewRestore does not read the backup: only the cluster can tell whether it accepts that.
func (c *restoreCommand) previewRestore(cmd *cobra.Command, name, file string) error {
	t, err := c.tenant(cmd, name)
	plan := tenantDryRun{Action: "restore", Name: name, Now: &t}
	what := fmt.Sprintf("the tenant %s from %s: ", name, file)
	switch {
	case errors.Is(err, kv.ErrTenantNotFound) && name != auth.DefaultTenant:
		plan.Now, what = nil, what+"it is new, so nothing would be lost"
	case err != nil:
		return err
	default:
		what += fmt.Sprintf("%s, its leases and its history up to revision %d would be "+
			"replaced", keysOfTenant(&t), t.Revision)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: a dry run checks neither the name nor the backup")
	return c.printDryRun(cmd, plan, what)
}
