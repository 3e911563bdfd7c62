package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// findPast returns the past of the command's tenant. Its error continues a sentence.
func (u *undoCommand) findPast(cmd *cobra.Command) (archive.Revisions, error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), u.timeout)
	defer cancel()
	last, err := u.lastChange(cmd.Context(), u.req.Range(), false) // a prefix may choose the tenant
	if err != nil {
		return nil, fmt.Errorf("their tenant is unknown: %w", err)
	}
	if last.Restricted {
		return nil, errors.New("an undo from the backups needs the right to read all its keys; " +
			"narrow it by --prefix")
	}
	ctx = httpclient.InTenant(ctx, auth.DefaultTenant)
	var tenant kvjson.Tenant
	status, err := u.client.Status(ctx)
	if err == nil && last.Tenant != "" {
		tenant, err = u.client.Tenant(ctx, last.Tenant)
	}
	if errors.Is(err, kv.ErrPermissionDenied) {
		return nil, errors.New("only the cluster's root can read a tenant's from the backups")
	} else if err != nil {
		return nil, fmt.Errorf("the backups can't be found: %w", err)
	}
	if b := status.Backups; u.from == "" && b != nil && b.To != auth.HiddenDestination {
		u.from = b.To
	}
	if u.from == "" {
		return nil, errors.New("the node names no backups to you: give their place with --from")
	}
	past, err := archive.FindPastOf(cmd.Context(), u.from, &status)
	if err != nil {
		return nil, fmt.Errorf("the backups can't be read: %w; --from names their place", err)
	}
	if past.Identities, err = offline.Identities(cmd); err != nil {
		return nil, fmt.Errorf("the backups can't be decrypted: %w", err)
	}
	if tenant.Name != "" {
		cmd.SetContext(httpclient.InTenant(cmd.Context(), tenant.Name)) // for its list of undos
		return past.OfTenant(tenant.Name, tenant.Shard), nil
	}
	others, _ := u.client.Tenants(ctx) // only root can name a range that has their prefixes
	for i := range others {
		if prefix := append([]byte(others[i].Prefix), others[i].PrefixBase64...); len(prefix) > 0 {
			u.req.Elsewhere = append(u.req.Elsewhere, kv.PrefixRange(prefix))
		}
	}
	u.req.Elsewhere = kv.JoinRanges(u.req.Elsewhere)
	return past, nil
}

// readBackups finds a compacted span in the backups. Its error continues a sentence.
func (u *undoCommand) readBackups(cmd *cobra.Command) error {
	past, err := u.findPast(cmd)
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: revision %d is compacted; reading the backups in %s\n",
		int64(u.req.Revision-1), u.from)
	file, err := offline.OpenPast(cmd, past, u.from, u.req.Revision-1)
	if err != nil {
		if _, isDefault := past.(archive.Past); isDefault {
			err = fmt.Errorf("%w. miruvor backup list has the revisions of the backups; a span "+
				"may begin right after each", err)
		}
		return fmt.Errorf("the backups lack them: %w", err)
	}
	defer file.Close()
	store := storeWithTimeout{u.client, u.timeout}
	if u.saved, err = inspect.CompareBackup(cmd.Context(), store, u.req, u.from, file); err != nil {
		return fmt.Errorf("the backups can't be used: %w", err)
	}
	u.saved.DeletedLater, u.saved.Log = (&laterDeletions{u, past}).find, u.client
	return nil
}

// laterDeletions searches the cluster's history, and that of the backups before it.
type laterDeletions struct {
	*undoCommand
	past archive.Revisions
}

// find is inspect.SavedSpan.DeletedLater.
func (d *laterDeletions) find(
	ctx context.Context, keys [][]byte, after kv.Revision,
) (map[string]kv.Revision, error) {
	found := map[string]kv.Revision{}
	if len(keys) == 0 {
		return found, nil
	}
	newest, floor, err := d.lastDeletion(ctx, d.req.Range())
	for _, key := range keys {
		if found[string(key)] = 0; err == nil && newest > after {
			found[string(key)], floor, err = d.lastDeletion(ctx, kv.PointRange(key))
		}
	}
	if err == nil && after+1 < floor {
		err = d.findSaved(ctx, found, after, floor)
	}
	for key, revision := range found {
		if revision <= after {
			delete(found, key)
		}
	}
	return found, err
}

// lastDeletion returns the last revision that has deleted any of some keys, 0 if the cluster's
// history has none; and the revision at which that begins.
func (d *laterDeletions) lastDeletion(
	ctx context.Context, keys kv.Range,
) (revision, floor kv.Revision, _ error) {
	report, err := d.lastChange(ctx, keys, true)
	if len(report.Changes) > 0 {
		revision = report.Changes[0].Revision
	}
	return revision, report.Compacted, err
}

// lastChange returns the newest entry in the cluster's history of some keys.
func (u *undoCommand) lastChange(
	ctx context.Context, keys kv.Range, onlyDeletes bool,
) (report kvjson.History, _ error) {
	query, err := reportQuery(keys, 1)
	if err != nil {
		return report, err
	}
	query.Set("deletes", strconv.FormatBool(onlyDeletes))
	err = u.client.Run(ctx, httpclient.Job{
		Method: http.MethodGet, Path: "/v1/history", Query: query, SilenceMax: u.timeout,
		Progress: func(kvjson.JobProgress) {},
	}, &report)
	return report, err
}

// findSaved raises the revisions of found by the deletions between two revisions.
func (d *laterDeletions) findSaved(
	ctx context.Context, found map[string]kv.Revision, after, floor kv.Revision,
) error {
	reached, hasGap := after, false
	err := d.past.Changes(ctx, after+1, func(e *kv.Event) error {
		reached = e.KV.ModRevision
		if known, isWanted := found[string(e.KV.Key)]; isWanted && e.Deleted {
			found[string(e.KV.Key)] = max(known, reached)
		}
		return ctx.Err()
	}, func(from, until kv.Revision) { hasGap = hasGap || from+1 < floor && until > after })
	if err == nil && (hasGap || reached+1 < floor) {
		err = fmt.Errorf("they lack some changes before revision %d", int64(floor))
	}
	if err != nil {
		return kv.Because(kv.ErrCompacted, "the backups can't tell which keys were deleted after "+
			"the span: %v. A span without an end needs no changes, but also takes back all later "+
			"writes to its keys", err)
	}
	return nil
}
