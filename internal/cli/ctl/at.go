package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// keysOfArgs returns the keys that a command is about.
type keysOfArgs func(args []string) (kv.Range, error)

// addAt adds the flag --at, which sets a revision before the command runs.
func (r *Remote) addAt(cmd *cobra.Command, of keysOfArgs, revision *int64, what string) *term.At {
	at, prepare := term.AddAt(cmd, what), cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if err := prepare(cmd, args); err != nil {
			return err
		}
		keys, _ := of(args) // the command reports what is wrong with them
		return r.resolve(cmd, keys, at, revision)
	}
	return at
}

// resolve asks the cluster for the revision of --at, if that is given. The keys may be those of
// a tenant, which has revisions of its own.
func (r *Remote) resolve(cmd *cobra.Command, keys kv.Range, at *term.At, revision *int64) error {
	return at.Resolve(cmd, revision, func() (m timeline.Moment, err error) {
		err = r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			m, err = client.RevisionAt(ctx, keys, at.String())
			return err
		})
		return m, err
	})
}
