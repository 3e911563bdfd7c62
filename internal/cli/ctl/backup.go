package ctl

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/encryption"
	"github.com/miruvor/miruvor/internal/backup/tempfile"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

type backupCommand struct {
	*Remote
	format, output *term.Choice
	at             *term.At
	revision       int64
	from           string
	encryptTo      []string
	recipients     encryption.Recipients
}

// The formats of a backup.
const (
	formatMiruvor = "miruvor"
	formatEtcd    = "etcd"
)

func newBackup() *cobra.Command {
	b := &backupCommand{
		format: term.NewChoice(formatMiruvor, formatEtcd),
		output: term.NewChoice(term.OutputTable, term.OutputJSON),
	}
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Write all keys, leases and users to a file, as of one revision",
		Long: `Write all keys and leases, as of one revision, and the users and roles to a file.
Clients can read and write meanwhile. The file appears when it is complete and on disk; an
existing file is not overwritten. - writes to standard output. Verify a backup with
miruvor check FILE, and make a new cluster of it with miruvor restore. If authentication
is enabled, that needs a user with the role root.

The file has all tenants. With --tenant, or for a tenant's user, it has only that one,
without users: see miruvor tenant restore.

--revision writes the keys as they were, as far as the history reaches: before somebody
deleted too much, for example. Leases, users and roles are always those of now. Restore the
file, or give it to miruvor import, which can bring back a part of the keys. With
--from they come from the bucket or folder of nodes with --backup-history, and no cluster is
needed; miruvor backup changes shows what is there.

--format etcd writes a snapshot of etcd, as etcdctl snapshot save does, with the history
since the last compaction. etcdutl snapshot restore makes an etcd of it.`,
		Example: `  miruvor backup miruvor-monday.backup
  miruvor backup monday.backup --encrypt-to "$(age-keygen -y backup.key)"
  miruvor backup - | ssh elsewhere 'cat > miruvor.backup'
  miruvor backup before.backup --at '10 minutes ago'
  miruvor backup before.backup --revision 81233 --from s3://bucket/prefix
  miruvor backup etcd.snapshot --format etcd`,
		Args: cobra.ExactArgs(1),
		RunE: b.run,
	}
	b.Remote = AddRemote(cmd)
	cmd.Flags().Int64Var(&b.revision, "revision", 0, "keys as of this revision, 0 for now")
	b.at = term.AddAt(cmd, "keys as of this time")
	cmd.Flags().StringVar(&b.from, "from", "",
		"s3://BUCKET/PREFIX or a folder that has the revision")
	cmd.Flags().StringSliceVar(&b.encryptTo, "encrypt-to", nil,
		"encrypt for these public age keys, or files of them")
	offline.AddDecryption(cmd)
	term.AddChoice(cmd, b.format, "format", "", "form of the file")
	term.AddChoice(cmd, b.output, "output", "o", "output format")
	cmd.AddGroup(&cobra.Group{ID: term.GroupClient, Title: "Commands:"})
	cmd.AddCommand(newBackupList(), newBackupChanges())
	return cmd
}

func (b *backupCommand) run(cmd *cobra.Command, args []string) error {
	if b.revision < 0 {
		return term.Usagef("--revision is %d, it must not be negative", b.revision)
	}
	if b.at.Given() && b.format.Value == formatEtcd {
		return term.Usagef("--at is for backups of Miruvor: leave out --format etcd")
	}
	if b.revision != 0 && b.format.Value == formatEtcd {
		return term.Usagef("--revision is for backups of Miruvor: leave out --format etcd")
	}
	if err := b.parseRecipients(cmd); err != nil {
		return err
	}
	if b.from != "" {
		return term.Ended(cmd.Context(), b.fromArchive(cmd, args[0]))
	}
	if err := b.resolve(cmd, kv.Range{}, b.at, &b.revision); err != nil {
		return err
	}
	client, err := b.open()
	if err != nil {
		return err
	}
	defer client.Close()
	if b.format.Value == formatEtcd {
		return term.Ended(cmd.Context(), b.snapshot(cmd, client, args[0]))
	}
	if args[0] == term.StandardInput || args[0] == "/dev/stdout" {
		return term.Ended(cmd.Context(), b.toOutput(cmd, client))
	}
	if info, err := os.Stat(args[0]); err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		return term.Ended(cmd.Context(), b.toPipe(cmd, client, args[0]))
	}
	sum, err := b.toFile(cmd, client, args[0])
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	return offline.PrintBackup(cmd.OutOrStdout(), b.output, args[0], sum)
}

func (b *backupCommand) parseRecipients(cmd *cobra.Command) (err error) {
	if len(b.encryptTo) == 0 && cmd.Flags().Changed("encrypt-to") {
		return term.Usagef("--encrypt-to is empty; leave it out for an unencrypted backup")
	}
	if b.recipients, err = encryption.ParseRecipients(b.encryptTo); err != nil {
		return term.Usagef("--encrypt-to: %w", err)
	}
	return nil
}

// fromArchive writes a file from a backup and the history that follows it.
func (b *backupCommand) fromArchive(cmd *cobra.Command, path string) error {
	if b.revision == 0 && !b.at.Given() {
		return term.Usagef("--from needs --revision or --at; see miruvor backup changes")
	}
	if path == term.StandardInput {
		return term.Usagef("--from writes a file, not standard output")
	}
	if t := b.signIn.tenant; t == auth.DefaultTenant || t != "" && b.revision != 0 {
		return term.Usagef("--from writes all tenants, or with --at one other than %s",
			auth.DefaultTenant)
	}
	past, err := offline.FindPast(cmd, b.from)
	if err != nil {
		return err
	}
	past.Tenant = b.signIn.tenant
	if err := b.at.ResolveIn(cmd, &b.revision, &past); err != nil {
		return err
	}
	var made backup.Replayed
	err = tempfile.CreateWhole(path, func(file *os.File) error {
		return b.recipients.Encrypt(file, func(w io.Writer) (err error) {
			made, err = past.Write(cmd.Context(), w, kv.Revision(b.revision), filepath.Dir(path))
			return err
		})
	})
	if err != nil {
		return err
	}
	offline.PrintCoverage(cmd.ErrOrStderr(), &made)
	return offline.PrintReplayed(cmd.OutOrStdout(), b.output, path, &made)
}

// toOutput writes the backup to standard output, and nothing else.
func (b *backupCommand) toOutput(cmd *cobra.Command, client *httpclient.Client) error {
	if term.IsTerminal(cmd.OutOrStdout()) {
		return term.Usagef("standard output is a terminal, which can't hold a backup")
	}
	sum, err := b.write(cmd, client, cmd.OutOrStdout())
	if err != nil {
		return err
	}
	return offline.PrintBackup(cmd.ErrOrStderr(), b.output, "-", sum)
}

// toPipe writes to an existing path that is not a regular file, such as the shell's
// >(…).
func (b *backupCommand) toPipe(
	cmd *cobra.Command, client *httpclient.Client, path string,
) error {
	pipe, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	sum, err := b.write(cmd, client, pipe)
	if err = errors.Join(err, pipe.Close()); err != nil {
		return err
	}
	return offline.PrintBackup(cmd.OutOrStdout(), b.output, path, sum)
}

// backupAttempts is how often a backup is tried if it is compacted or breaks off.
const backupAttempts = 3

func (b *backupCommand) toFile(
	cmd *cobra.Command, client *httpclient.Client, path string,
) (sum backup.Summary, err error) {
	err = tempfile.CreateWhole(path, func(file *os.File) (err error) {
		sum, err = b.fill(cmd, client, file)
		return err
	})
	return sum, err
}

// fill writes a backup to a file, in up to backupAttempts attempts.
func (b *backupCommand) fill(
	cmd *cobra.Command, client *httpclient.Client, file *os.File,
) (sum backup.Summary, err error) {
	for range backupAttempts {
		sum, err = b.write(cmd, client, file)
		if !errors.Is(err, kv.ErrCompacted) && !errors.Is(err, httpclient.ErrBrokenOff) {
			break
		}
		_, err2 := file.Seek(0, io.SeekStart)
		if err2 = errors.Join(err2, file.Truncate(0)); err2 != nil {
			return sum, errors.Join(err, err2)
		}
	}
	return sum, err
}

func (b *backupCommand) users(ctx context.Context, from *httpclient.Client) (*auth.Tables, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	return from.ExportUsers(ctx)
}

// writePages reads the keys page by page, so it outlasts the failure of a node.
func (b *backupCommand) writePages(
	cmd *cobra.Command, client *httpclient.Client, out io.Writer,
) (sum backup.Summary, err error) {
	bar := &term.Meter{}
	defer func() { bar.End() }()
	opts := backup.Options{
		Revision: kv.Revision(b.revision), Hold: b.revision == 0, Users: client.ExportUsers,
		Retry: versions.Retry{Timeout: b.timeout},
	}
	if term.IsTerminal(cmd.ErrOrStderr()) {
		opts.Progress = func(p backup.Progress) {
			if bar.Bar == nil {
				bar = term.NewMeter(cmd.ErrOrStderr(), "keys", p.Total)
			}
			bar.Set(p.Keys)
		}
	}
	return backup.Write(cmd.Context(), client, out, opts)
}

// storeWithTimeout is a store with a timeout for each request.
type storeWithTimeout struct {
	kv.Store
	timeout time.Duration
}

// Range implements kv.Store.
func (p storeWithTimeout) Range(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	return p.Store.Range(ctx, req)
}

// Txn implements kv.Store.
func (p storeWithTimeout) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	return p.Store.Txn(ctx, req)
}

// Status implements kv.Store.
func (p storeWithTimeout) Status(ctx context.Context) (kv.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	return p.Store.Status(ctx)
}
