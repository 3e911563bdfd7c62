// Package cli is the miruvor command: its command lines, and the wiring of a process.
//
// It owns flags, environment variables and the configuration file, texts, exit codes,
// signals, and the order in which a process starts and stops its parts. It has no rules
// about data: client commands use a kv.Store over HTTP, servers start nodes and serve
// the APIs for them.
//
//		put get del scan txn watch lease compact status node bench backup import load dump
//		      └──> httpclient, bench, backup, etcdimport ──> a node's client port
//		start ──> config (flag > environment > file) ──> instance: node + clientServer
//		etcd ──> etcdflags ──> start
//		demo ───────────────────────────────────────────> several instances
//		clientServer ──> portmux ──> grpcserver(etcdapi), http.Server(gateway, httpapi)
//		check ──> repair.Check, backup.Read
//		rebuild ──> httpclient, repair.SetAside
//		restore ──> node.Restore
//		cert ──> certs
//
//	 1. What is wrong with a command line is said before anything is touched,
//	    all of it at once, naming the flag and the bound.
//	 2. Standard output carries answers only; all else goes to standard error,
//	    a line a problem, as "miruvor: …".
//	 3. The exit code says what happened (see exit.go).
package cli

import (
	"context"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/grpclog"

	"github.com/miruvor/miruvor/internal/cli/ctl"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/nodelog"
	"github.com/miruvor/miruvor/internal/server/process"
)

// Main runs the command of the process and returns its exit code.
func Main() int { return MainWith(nil) }

// MainWith is Main for processes of tests: prepare, unless nil, changes the
// configuration of a node before its start.
func MainWith(prepare func(*node.Config)) int {
	process.KeepFilesPrivate()
	// gRPC's own log messages are about single clients.
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	ctx, stop := term.UntilSignal(context.Background())
	defer stop()
	return runRoot(ctx, newRoot(prepare), calledAs(os.Args), os.Stdin, os.Stdout, os.Stderr)
}

func runRoot(
	ctx context.Context, root *cobra.Command, args []string, in io.Reader, out, errs io.Writer,
) int {
	root.SetArgs(plainArgs(root, args))
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errs)
	err := root.ExecuteContext(ctx)
	term.Report(root.ErrOrStderr(), err)
	if log, isServer := root.ErrOrStderr().(*nodelog.Log); isServer {
		log.Close()
	}
	return term.ExitCode(err)
}

const rootText = `Miruvor is a distributed, sharded, strictly serializable key-value store.

To look around:     miruvor demo        three nodes in this process
For real use:       miruvor start       one node, alone or of a larger cluster
From a terminal:    miruvor put, get, del, scan, txn, watch, lease, status`

const exitText = `Exit codes: 0 done, 1 an error, 2 wrong usage, 3 no such key or lease, or a
condition that does not hold, 130 interrupted.`

func newRoot(prepare func(*node.Config)) *cobra.Command {
	root := &cobra.Command{
		Use:           "miruvor",
		Short:         "A distributed, sharded, strictly serializable key-value store",
		Long:          rootText + "\n\n" + exitText,
		Args:          cobra.ArbitraryArgs,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	// Cobra's own flag prints with a template. Programs with templates keep every
	// exported method of every type, which takes 4 MB.
	wantsVersion := root.Flags().BoolP("version", "v", false, "version for miruvor")
	root.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *wantsVersion:
			return printVersion(cmd.OutOrStdout())
		case len(args) == 0:
			return cmd.Help()
		}
		return unknownCommand(cmd, args[0])
	}
	root.AddGroup(&cobra.Group{ID: term.GroupServer, Title: "Servers:"})
	root.AddCommand(newDemo(), newStart(prepare), newEtcd(prepare), newConfig(), newShell(),
		newVersion(), newMan())
	offline.AddCommands(root)
	ctl.AddCommands(root)
	root.SetFlagErrorFunc(explainFlag)
	addAliases(root)
	settings.TolerateForms(root)
	refuseUsage(root)
	return root
}
