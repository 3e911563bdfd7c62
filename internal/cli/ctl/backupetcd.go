package ctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/backup/tempfile"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// snapshot writes an etcd snapshot, which a node creates.
func (b *backupCommand) snapshot(
	cmd *cobra.Command, client *httpclient.Client, path string,
) error {
	node := storeWithTimeout{client, b.timeout}
	if _, err := node.Status(cmd.Context()); err != nil {
		return err
	}
	if path == term.StandardInput {
		if term.IsTerminal(cmd.OutOrStdout()) {
			return term.Usagef("standard output is a terminal, which can't hold a backup")
		}
		return b.recipients.Encrypt(cmd.OutOrStdout(), func(w io.Writer) error {
			return b.fetch(cmd, node, w)
		})
	}
	var sum etcdfile.Summary
	err := tempfile.CreateWhole(path, func(file *os.File) error {
		return b.recipients.Encrypt(file, func(w io.Writer) (err error) {
			plain := file
			if len(b.recipients) > 0 { // a snapshot can only be verified as a whole
				if plain, err = filesort.Temporary(""); err != nil {
					return err
				}
				defer filesort.Discard(plain)
				w = io.MultiWriter(w, plain)
			}
			if err = b.fetch(cmd, node, w); err == nil {
				sum, err = etcdfile.Read(path, plain, etcdfile.Sink{})
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	return offline.PrintSnapshot(cmd.OutOrStdout(), b.output, path, &sum)
}

// nodeCheckPause is the time between two checks whether a node still answers.
const nodeCheckPause = time.Second

// whileAnswered returns a context that ends once no node answers any more. etcd's
// client would wait for one forever.
func whileAnswered(ctx context.Context, node storeWithTimeout) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(nodeCheckPause)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			if _, err := node.Status(ctx); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// fetch copies a snapshot from a node.
func (b *backupCommand) fetch(cmd *cobra.Command, node storeWithTimeout, to io.Writer) error {
	addresses := make([]string, len(b.endpoints))
	for i, endpoint := range b.endpoints {
		addresses[i] = endpoint
		if !strings.Contains(endpoint, "://") {
			addresses[i] = "http://" + endpoint
		}
	}
	ctx, cancel := whileAnswered(cmd.Context(), node)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: addresses, TLS: b.tls.config, Username: b.signIn.user,
		Password: b.signIn.password, DialTimeout: b.timeout, Logger: zap.NewNop(),
	})
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = client.Close() }()
	if tenant := b.signIn.tenant; tenant != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, kvjson.TenantHeader, tenant)
	}
	stream, err := client.Snapshot(ctx)
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = stream.Close() }()
	bar := term.NewMeter(cmd.ErrOrStderr(), "bytes", -1)
	defer bar.End()
	if _, err := io.Copy(&meteredWriter{to: to, tell: bar.Set}, stream); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}

// meteredWriter reports the number of bytes written.
type meteredWriter struct {
	to   io.Writer
	done int64
	tell func(int64)
}

// Write implements io.Writer.
func (w *meteredWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.done += int64(n)
	w.tell(w.done)
	return n, err
}
