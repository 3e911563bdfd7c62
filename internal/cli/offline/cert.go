package offline

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/net/certs"
)

const certText = `Make the certificates of a cluster: a CA, and with it a certificate for
each node and client. Other tools' certificates work as well.

A certificate is a file NAME.crt, which may be read by everybody, with its key in
NAME.key, which only its owner may read. Keep ca.key away from the nodes: with it one can
make certificates for anybody. No existing key or CA is overwritten.`

// The lifetimes of certificates, in days.
const (
	authorityDays = 3650
	certDays      = 365
	day           = 24 * time.Hour
)

// certCommand creates certificates in a directory.
type certCommand struct {
	dir string
	// lifetime is the value of --days.
	lifetime time.Duration
	output   *term.Choice
}

func newCert() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Make certificates for TLS",
		Long:  certText,
		Example: `  miruvor cert authority
  miruvor cert node n1 n1.example.com 10.0.0.1
  miruvor cert client alice
  miruvor cert renew n1.crt`,
		GroupID: term.GroupServer,
		Args:    cobra.ExactArgs(0),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c := &certCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	term.AddPath(cmd.PersistentFlags(), &c.dir, "dir", ".", "directory of the files")
	add := func(use, short string, days int, args cobra.PositionalArgs,
		run func(*cobra.Command, []string) error,
	) {
		sub := &cobra.Command{Use: use, Short: short, Args: args}
		sub.Flags().IntVar(&days, "days", days, "how long the certificate is valid")
		term.AddChoice(sub, c.output, "output", "o", "output format")
		sub.RunE = func(cmd *cobra.Command, args []string) error {
			if days < 1 {
				return term.Usagef("--days is %d, it must be 1 at least", days)
			}
			c.lifetime = time.Duration(days) * day
			return run(cmd, args)
		}
		cmd.AddCommand(sub)
	}
	add("authority", "Make an authority: ca.crt and ca.key", authorityDays, cobra.ExactArgs(0),
		c.authority)
	add("node NAME [HOST...]", "Make a node's certificate, for the names and IP addresses "+
		"where others reach it", certDays, cobra.MinimumNArgs(1), c.node)
	add("client NAME", "Make a client's certificate", certDays, cobra.ExactArgs(1), c.client)
	add("renew FILE...", "Replace certificates by new ones with the same names and keys",
		certDays, cobra.MinimumNArgs(1), c.renew)
	return cmd
}

func (c *certCommand) files(name string) certs.Files {
	return certs.Files{
		Cert: filepath.Join(c.dir, name+".crt"), Key: filepath.Join(c.dir, name+".key"),
	}
}

func (c *certCommand) authority(cmd *cobra.Command, _ []string) error {
	files := c.files("ca")
	r := certs.Request{Name: "Miruvor authority", Lifetime: c.lifetime}
	return c.tell(cmd, files, certs.MakeAuthority(files, r))
}

// localHosts are in every node's certificate, so that commands on its machine reach it.
var localHosts = []string{"localhost", "127.0.0.1", "::1"}

func (c *certCommand) node(cmd *cobra.Command, args []string) error {
	hosts := append(slices.Clone(args[1:]), localHosts...)
	return c.issue(cmd, certs.Request{Name: args[0], Hosts: hosts, Lifetime: c.lifetime})
}

func (c *certCommand) client(cmd *cobra.Command, args []string) error {
	return c.issue(cmd, certs.Request{Name: args[0], Lifetime: c.lifetime})
}

func (c *certCommand) issue(cmd *cobra.Command, r certs.Request) error {
	if strings.ContainsAny(r.Name, `/\`) || r.Name == "ca" {
		return term.Usagef("%q can't be the name of a certificate, which names its files", r.Name)
	}
	signer, err := c.signer()
	if err != nil {
		return err
	}
	files := c.files(r.Name)
	return c.tell(cmd, files, certs.Make(files, signer, r))
}

func (c *certCommand) signer() (*certs.Set, error) {
	signer, err := certs.LoadSigner(c.files("ca"))
	if err != nil {
		return nil, fmt.Errorf("%w; miruvor cert authority makes one", err)
	}
	return signer, nil
}

func (c *certCommand) renew(cmd *cobra.Command, args []string) error {
	signer, err := c.signer()
	if err != nil {
		return err
	}
	for _, path := range args {
		files := certs.Files{Cert: path, Key: strings.TrimSuffix(path, ".crt") + ".key"}
		if err := c.tell(cmd, files, certs.Renew(files, signer, c.lifetime)); err != nil {
			return err
		}
	}
	return nil
}

// tell prints the names of the new files, unless there was an error.
func (c *certCommand) tell(cmd *cobra.Command, files certs.Files, err error) error {
	if err != nil {
		return err
	}
	set, err := certs.Load(files)
	if err != nil {
		return err
	}
	if c.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), map[string]any{
			"cert": files.Cert, "key": files.Key, "valid_until": set.Cert.Leaf.NotAfter,
		})
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is valid until %s, its key is %s\n", files.Cert,
		set.Cert.Leaf.NotAfter.Format(time.DateOnly), files.Key)
	return err
}
