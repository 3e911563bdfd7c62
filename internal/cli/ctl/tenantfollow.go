package ctl

import (
	"cmp"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/notation"
)

// followFlags name the source of a tenant.
type followFlags struct {
	endpoints    []string
	user, tenant string
	files        certs.Files
}

func addFollowFlags(cmd *cobra.Command) *followFlags {
	f, flags := &followFlags{}, cmd.Flags()
	flags.StringArrayVar(&f.endpoints, "follow", nil,
		"follow the etcd or the Miruvor at these client `URLs`")
	flags.StringVar(&f.user, "follow-user", "",
		"`name:password` of root there, or of a tenant's user;\nalso MIRUVOR_FOLLOW_USER")
	flags.StringVar(&f.tenant, "follow-tenant", "", "`name` of the tenant there, for its root")
	flags.StringVar(&f.files.Authority, "follow-cacert", "", "`file` with the source's CAs")
	flags.StringVar(&f.files.Cert, "follow-cert", "", "`file` with a client certificate for it")
	flags.StringVar(&f.files.Key, "follow-key", "", "`file` with the key of --follow-cert")
	return f
}

// source reads the files. It returns nil without --follow.
func (f *followFlags) source() (s *kvjson.Source, err error) {
	if len(f.endpoints) == 0 {
		if f.user != "" || f.tenant != "" || f.files != (certs.Files{}) {
			err = term.Usagef("--follow is missing: give the source with all its credentials")
		}
		return nil, err
	}
	both := cmp.Or(f.user, os.Getenv(term.EnvName("follow-user")))
	user, password, hasPassword := strings.Cut(both, ":")
	if both != "" && !hasPassword {
		return nil, term.Usagef("--follow-user must be name:password")
	}
	read := func(path string) string {
		var text []byte
		if path != "" && err == nil {
			text, err = notation.ReadText(path)
		}
		return string(text)
	}
	s = &kvjson.Source{
		Endpoints: f.endpoints, User: user, Password: password, Tenant: f.tenant,
		Authority: read(f.files.Authority), Cert: read(f.files.Cert), Key: read(f.files.Key),
	}
	return s, err
}

// followFields describes the source of a tenant. f may be nil.
func followFields(f *kv.FollowStatus) (fields []term.Field) {
	if f == nil {
		return nil
	}
	for _, field := range append([][2]string{
		{"source", overview.SourceText(f)},
		{"started over", f.StartedOver},
		{"problem", f.Problem},
		{"not used", strings.Join(f.Strays, "; ")},
		{"earlier keys", strings.Join(f.Kept, ", ")},
	}, overview.PromotionFields(f)...) {
		if field[1] != "" {
			fields = append(fields, term.Field{field[0], term.Printable([]byte(field[1]))})
		}
	}
	return fields
}

func newTenantPromote() *cobra.Command {
	cmd := newPromote()
	cmd.Use, cmd.Args = "promote NAME", cobra.MatchAll(cobra.ExactArgs(1), hasName)
	cmd.Short = "Make a tenant that follows a source serve by itself"
	cmd.Long = `Make a tenant that was created with --follow serve by itself. It compares all keys
with the source, fences the source, catches up, and goes on with the next revision.
Its clients see a short pause, and keep their watches, leases and locks.

If this command is interrupted, run it again to see the outcome.`
	cmd.Example = "  miruvor tenant promote shop --dry-run\n  miruvor tenant promote shop"
	return cmd
}
