package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func newRole() *cobra.Command {
	return term.WithSubcommands(&cobra.Command{
		Use:   "role",
		Short: "Manage roles and their permissions",
		Long: `A role allows reading or writing keys. The role root may do everything.
Give roles to users with "miruvor user grant-role".`,
		Example: `  miruvor role add app
  miruvor role grant-permission app readwrite app/ --prefix
  miruvor user grant-role ann app`,
	}, newRoleList(), newRoleGet(), newRoleAdd(), newRoleDelete(), newPermission(true),
		newPermission(false))
}

// roleLines returns a role as text.
func roleLines(role kvjson.Role) []string {
	name := term.Printable([]byte(role.Name))
	if role.Permissions == nil || len(*role.Permissions) == 0 {
		return []string{name + ": no permissions"}
	}
	lines := []string{name + ":"}
	for _, p := range *role.Permissions {
		keys, err := p.Range()
		if err != nil {
			continue // the node has checked it
		}
		lines = append(lines, fmt.Sprintf("  %-9s  %s", p.Access, rangeText(keys)))
	}
	return lines
}

// rangeText returns a range as text.
func rangeText(keys kv.Range) string {
	switch {
	case keys.IsPoint():
		return term.Printable(keys.Start)
	case keys.End == nil && string(keys.Start) <= "\x00":
		return "all keys"
	case keys.End == nil:
		return "from " + term.Printable(keys.Start)
	}
	if prefix := kv.PrefixRange(keys.Start); string(prefix.End) == string(keys.End) {
		return "prefix " + term.Printable(keys.Start)
	}
	return "from " + term.Printable(keys.Start) + " to before " + term.Printable(keys.End)
}

func newRoleList() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "list",
		Short: "List the roles and their permissions",
		RunE: func(cmd *cobra.Command, _ []string) error {
			list := func(ctx context.Context, client *httpclient.Client) (kvjson.Roles, error) {
				roles, err := client.Roles(ctx)
				return kvjson.Roles{Roles: roles}, err
			}
			return show(c, cmd, list, func(list kvjson.Roles) (lines []string) {
				for _, role := range list.Roles {
					lines = append(lines, roleLines(role)...)
				}
				return lines
			})
		},
	}, 0)
}

func newRoleGet() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "get ROLE",
		Short: "Print a role's permissions",
		RunE: func(cmd *cobra.Command, args []string) error {
			get := func(ctx context.Context, client *httpclient.Client) (kvjson.Role, error) {
				return client.Role(ctx, args[0])
			}
			return show(c, cmd, get, roleLines)
		},
	}, 1)
}

func newRoleAdd() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "add ROLE",
		Short: "Add a role without permissions",
		RunE: func(cmd *cobra.Command, args []string) error {
			add := func(ctx context.Context, client *httpclient.Client) (kvjson.Role, error) {
				if args[0] == "" {
					return kvjson.Role{}, term.Usagef("ROLE is empty")
				}
				return client.PutRole(ctx, kvjson.Role{Name: args[0]})
			}
			return show(c, cmd, add, roleLines)
		},
	}, 1)
}

func newRoleDelete() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "delete ROLE",
		Short: "Delete a role, and take it from all users",
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
				return client.DeleteRole(ctx, args[0])
			})
		},
	}, 1)
}

// newPermission returns the command that grants a permission, or the one that revokes
// it.
func newPermission(grant bool) *cobra.Command {
	c, prefix, fromKey, before := &userCommand{}, false, false, 1
	cmd := &cobra.Command{
		Use:     "revoke-permission ROLE KEY [END]",
		Short:   "Revoke a permission from a role",
		Long:    "Revoke a permission from a role. Name the same keys as when it was granted.",
		Example: "  miruvor role revoke-permission app app/ --prefix",
	}
	if grant {
		before = 2
		cmd.Use = "grant-permission ROLE read|write|readwrite KEY [END]"
		cmd.Short = "Let a role read or write keys"
		cmd.Long = "Let a role read or write a key, the keys from KEY to before END, or a\n" +
			"prefix. The permission replaces the one that the role has for the same keys."
		cmd.Example = "  miruvor role grant-permission app read settings\n" +
			"  miruvor role grant-permission app readwrite app/ --prefix"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		keys, err := permissionKeys(args[before:], prefix, fromKey)
		if err != nil {
			return err
		}
		role := kvjson.Role{Name: args[0]}
		if grant {
			role.Grant = []kvjson.Permission{kvjson.NewPermission(keys, args[1])}
		} else {
			role.Revoke = []kvjson.Permission{kvjson.NewPermission(keys, "")}
		}
		patch := func(ctx context.Context, client *httpclient.Client) (kvjson.Role, error) {
			return client.PatchRole(ctx, role)
		}
		return show(c, cmd, patch, roleLines)
	}
	c.addTo(cmd, before+1)
	cmd.Args = cobra.RangeArgs(before+1, before+2)
	cmd.Flags().BoolVar(&prefix, "prefix", false, "all keys that begin with KEY")
	cmd.Flags().BoolVar(&fromKey, "from-key", false, "all keys from KEY on")
	return cmd
}

// permissionKeys returns the range of keys given by KEY, END and the flags.
func permissionKeys(args []string, prefix, fromKey bool) (kv.Range, error) {
	key := []byte(args[0])
	switch {
	case len(args) == 2 && (prefix || fromKey) || prefix && fromKey:
		return kv.Range{}, term.Usagef("END, --prefix and --from-key exclude each other")
	case prefix:
		return kv.PrefixRange(key), nil
	case fromKey:
		return kv.Range{Start: key}, nil
	case len(key) == 0:
		return kv.Range{}, term.Usagef("KEY is empty; --prefix with an empty KEY is for all keys")
	case len(args) == 2:
		return kv.Range{Start: key, End: []byte(args[1])}, nil
	}
	return kv.PointRange(key), nil
}
