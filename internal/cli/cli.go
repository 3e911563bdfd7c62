// Package cli is the command line. It parses and prints; other packages do the work.
//
//	start ──> settings ──> config ──> process, server
//	etcd ───> etcdflags ──> start
//	demo ───> config ──> process, server.Group
//	put, get, status, backup and others: package ctl
//	check, recover, restore, cert: package offline
//
// All commands follow these rules:
//
//  1. Errors in a command line are reported before anything is changed, all at once, each with
//     its flag and the bound.
//  2. Standard output has only results. All else goes to standard error, a line for each
//     problem, as "miruvor: …".
//  3. The exit code says what happened (term/exit.go).
//  4. A terminal gets no control characters but the program's own (term/escape.go).
package cli

import (
	"context"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/ctl"
	_ "github.com/miruvor/miruvor/internal/cli/noregistry" // for a quick start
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
	process.Init()
	ctx, stop := term.UntilSignal(context.Background())
	defer stop()
	out, errs := term.Escaping(os.Stdout), term.Escaping(os.Stderr)
	args := calledAs(os.Args)
	return runRoot(ctx, newRoot(prepare, args...), args, os.Stdin, out, errs)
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

// newRoot returns the tree of commands. It may leave out those that args don't call.
func newRoot(prepare func(*node.Config), args ...string) *cobra.Command {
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
	if !ctl.AddCommands(root, calledName(args)) {
		root.AddCommand(newDemo(), newStart(prepare), newEtcd(prepare), newConfig(), newShell(),
			newVersion(), newMan())
		offline.AddCommands(root)
	}
	root.SetFlagErrorFunc(explainFlag)
	addAliases(root)
	settings.TolerateForms(root)
	refuseUsage(root)
	return root
}

// calledName returns the name of the command that args call, or else a flag or nothing. As for
// etcdctl, people write the endpoints and other flags before the name.
func calledName(args []string) string {
	for i := 0; i < len(args); i++ {
		if args[i] == "--endpoints" {
			i++
		} else if !strings.HasPrefix(args[i], "--") || !strings.Contains(args[i], "=") {
			return args[i]
		}
	}
	return ""
}
