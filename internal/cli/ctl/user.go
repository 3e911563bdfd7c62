package ctl

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func newUser() *cobra.Command {
	return term.WithSubcommands(&cobra.Command{
		Use:   "user",
		Short: "Add users, and give them roles",
		Long: `Users and roles say who may read and write which keys, once "miruvor auth enable" was
run. A user has roles, and a role has permissions (see "miruvor role").`,
		Example: `  miruvor user add root --role root
  miruvor user add ann --role app
  miruvor auth enable
  miruvor get app/a --user ann`,
	}, newUserList(), newUserGet(), newUserAdd(), newUserSet(), newUserPassword(), newUserDelete(),
		newUserRole("grant-role", "Give a user a role", func(u *kvjson.User, role string) {
			u.Grant = []string{role}
		}),
		newUserRole("revoke-role", "Take a role from a user", func(u *kvjson.User, role string) {
			u.Revoke = []string{role}
		}))
}

// userCommand has the common parts of the commands for users, roles and nodes.
type userCommand struct {
	*Remote
	output *term.Choice
}

func (c *userCommand) addTo(cmd *cobra.Command, args int) *cobra.Command {
	c.Remote, c.output = AddRemote(cmd), term.NewChoice(term.OutputTable, term.OutputJSON)
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	cmd.Args, cmd.ValidArgsFunction = cobra.ExactArgs(args), c.completeNames
	return cmd
}

// show sends a request, and prints the result as JSON or as lines of text.
func show[T any](
	c *userCommand, cmd *cobra.Command,
	request func(context.Context, *httpclient.Client) (T, error), lines func(T) []string,
) error {
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		answer, err := request(ctx, client)
		if err != nil {
			return err
		}
		if c.output.Value == term.OutputJSON {
			return term.PrintJSON(cmd.OutOrStdout(), answer)
		}
		return term.PrintLines(cmd.OutOrStdout(), lines(answer), strings.Clone)
	})
}

// userLines returns a user as text.
func userLines(u kvjson.User) []string {
	text := "no roles"
	if u.Roles != nil && len(*u.Roles) > 0 {
		text = strings.Join(*u.Roles, ", ")
	}
	if u.Tenant != "" {
		text += "; tenant " + u.Tenant
	}
	if u.Limited {
		text += ", limited to its roles"
	}
	if u.Share != nil {
		text += " (" + shareText(*u.Share) + ")"
	}
	return []string{term.Printable([]byte(u.Name)) + ": " + text}
}

func newUserList() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "list",
		Short: "List the users and their roles",
		RunE: func(cmd *cobra.Command, _ []string) error {
			list := func(ctx context.Context, client *httpclient.Client) (kvjson.Users, error) {
				users, err := client.Users(ctx)
				return kvjson.Users{Users: users}, err
			}
			return show(c, cmd, list, func(list kvjson.Users) (lines []string) {
				for _, u := range list.Users {
					lines = append(lines, userLines(u)...)
				}
				return lines
			})
		},
	}, 0)
}

func newUserGet() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "get NAME",
		Short: "Print a user's roles",
		RunE: func(cmd *cobra.Command, args []string) error {
			get := func(ctx context.Context, client *httpclient.Client) (kvjson.User, error) {
				return client.User(ctx, args[0])
			}
			return show(c, cmd, get, userLines)
		},
	}, 1)
}

func newUserAdd() *cobra.Command {
	c, roles, noPassword := &userCommand{}, []string(nil), false
	cmd := c.addTo(&cobra.Command{
		Use:   "add NAME",
		Short: "Add a user",
		Long: `Add a user. Its password is asked for, or read from standard input. NAME:PASSWORD
works too, but then others may see the password in the list of processes.`,
		Example: "  miruvor user add ann --role app\n" +
			"  miruvor user add ann < password.txt\n" +
			"  miruvor user add web1 --no-password      # signs in with a certificate",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, password := term.SplitUser(args[0])
			u := kvjson.User{Name: name, Grant: roles}
			switch {
			case name == "":
				return term.Usagef("NAME is empty")
			case noPassword && password != "":
				return term.Usagef("--no-password goes with NAME alone")
			case !noPassword && password == "":
				var err error
				if password, err = term.ReadPassword(cmd, name, true); err != nil {
					return err
				}
			}
			if !noPassword {
				u.Password = &password
			}
			add := func(ctx context.Context, client *httpclient.Client) (kvjson.User, error) {
				if _, err := client.User(ctx, name); err == nil {
					return u, term.Nof(
						"there is a user %q already; see miruvor user passwd and grant-role", name)
				}
				return client.PutUser(ctx, u)
			}
			return show(c, cmd, add, userLines)
		},
	}, 1)
	cmd.Flags().StringSliceVar(&roles, "role", nil, "give it this role; may be repeated")
	cmd.Flags().BoolVar(&noPassword, "no-password", false,
		"the user signs in with a client certificate")
	return cmd
}

func newUserSet() *cobra.Command {
	c := &userCommand{}
	cmd := c.addTo(&cobra.Command{
		Use:   "set NAME",
		Short: "Set a user's weight and limits",
		Long: `Set a user's weight and limits. Those that are not given stay as they are. Users
share an overloaded node by their weights. Limits hold under any load.`,
		Example: "  miruvor user set ann --weight 3\n" +
			"  miruvor user set batch --requests-per-second 500 --bytes-per-second 10MiB",
	}, 1)
	flags := addShareFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !flags.given() {
			return term.Usagef("nothing to set: give --weight or a limit")
		}
		set := func(ctx context.Context, client *httpclient.Client) (kvjson.User, error) {
			u, err := client.User(ctx, args[0])
			if err != nil {
				return u, err
			}
			share := flags.apply(*cmp.Or(u.Share, &kv.Share{}))
			return client.PatchUser(ctx, kvjson.User{Name: u.Name, Share: &share})
		}
		return show(c, cmd, set, userLines)
	}
	return cmd
}

func newUserPassword() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "passwd NAME",
		Short: "Change a user's password",
		Long: "Change a user's password, which is asked for, or read from standard input.\n" +
			"Tokens that the user has are not valid any more.",
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := term.ReadPassword(cmd, args[0], true)
			if err != nil {
				return err
			}
			change := func(ctx context.Context, client *httpclient.Client) (kvjson.User, error) {
				return client.PatchUser(ctx, kvjson.User{Name: args[0], Password: &password})
			}
			return show(c, cmd, change, userLines)
		},
	}, 1)
}

func newUserDelete() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a user",
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
				return client.DeleteUser(ctx, args[0])
			})
		},
	}, 1)
}

// newUserRole returns a command that grants a user a role, or revokes it.
func newUserRole(name, short string, change func(u *kvjson.User, role string)) *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   name + " NAME ROLE",
		Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			u := kvjson.User{Name: args[0]}
			change(&u, args[1])
			patch := func(ctx context.Context, client *httpclient.Client) (kvjson.User, error) {
				return client.PatchUser(ctx, u)
			}
			return show(c, cmd, patch, userLines)
		},
	}, 2)
}

func newAuth() *cobra.Command {
	return term.WithSubcommands(&cobra.Command{
		Use:   "auth",
		Short: "Turn authentication on and off",
		Long: `Without authentication everybody may do everything. To enable it, there has to be a
user root with the role root.`,
		Example: "  miruvor user add root --role root\n  miruvor auth enable",
	}, newAuthSwitch("enable", "Make every request need a user", true),
		newAuthSwitch("disable", "Let everybody do everything; users and roles stay", false),
		newAuthStatus())
}

func newAuthSwitch(name, short string, enabled bool) *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   name,
		Short: short,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
				return client.SetAuth(ctx, enabled)
			})
		},
	}, 0)
}

func newAuthStatus() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "status",
		Short: "Print whether requests need a user",
		RunE: func(cmd *cobra.Command, _ []string) error {
			get := func(ctx context.Context, client *httpclient.Client) (kvjson.Auth, error) {
				enabled, err := client.AuthEnabled(ctx)
				return kvjson.Auth{Enabled: &enabled}, err
			}
			return show(c, cmd, get, func(a kvjson.Auth) []string {
				if *a.Enabled {
					return []string{"authentication is enabled"}
				}
				return []string{"authentication is disabled: everybody may do everything"}
			})
		},
	}, 0)
}
