package ctl

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// write writes a backup to out. Where there may be tenants a node writes it, since only nodes reach
// a tenant by its shard. Such a cluster refuses to export its users.
func (b *backupCommand) write(
	cmd *cobra.Command, client *httpclient.Client, out io.Writer,
) (sum backup.Summary, err error) {
	var refusal error
	if b.signIn.tenant == "" {
		_, refusal = b.users(cmd.Context(), client)
	}
	write := b.download
	switch {
	case refusal == nil && b.signIn.tenant == "":
		write = b.writePages
	case kv.IsTemporary(refusal) || errors.Is(refusal, kv.ErrUnreachable):
		return sum, fmt.Errorf("backup: %w", refusal)
	}
	err = b.recipients.Encrypt(out, func(w io.Writer) (err error) {
		sum, err = write(cmd, client, w)
		return err
	})
	return sum, err
}

// download copies a node's backup to w, and verifies it.
func (b *backupCommand) download(
	cmd *cobra.Command, client *httpclient.Client, w io.Writer,
) (sum backup.Summary, err error) {
	bar := term.NewMeter(cmd.ErrOrStderr(), "bytes", -1)
	err = client.Backup(cmd.Context(), kv.Revision(b.revision), func(r io.Reader) (err error) {
		sum, err = backup.Read("backup", io.TeeReader(r, w), backup.Sink{Progress: bar.Set})
		return err
	})
	if bar.End(); b.revision != 0 && sum.Users > 0 && b.signIn.tenant == "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: the tenants are as of now, since each has "+
			"its own revisions; --tenant NAME writes the past of one. A prefix that had keys "+
			"then, and was claimed later, is as of then, and no tenant")
	}
	return sum, err
}
