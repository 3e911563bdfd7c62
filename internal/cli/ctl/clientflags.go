package ctl

import (
	"crypto/tls"
	"errors"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// clientFlags are the TLS settings of a client command, with etcdctl's names.
type clientFlags struct {
	certs.ClientOptions
	// config is nil without any of the flags.
	config *tls.Config
}

func (f *clientFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	add := func(path *string, name, usage string) {
		term.AddPath(flags, path, name, "", usage+"\n["+term.EnvName(name)+"]")
	}
	add(&f.Authority, "cacert",
		"CAs that sign the nodes' certificates, a PEM file;\nelse the system's")
	add(&f.Cert, "cert", "certificate of this client")
	add(&f.Key, "key", "private key of --cert")
	flags.BoolVar(&f.InsecureSkipVerify, "insecure-skip-verify", false,
		"don't verify the server's certificate; only for tests")
}

// given reports whether any of the flags is set: endpoints without http:// then use
// TLS.
func (f *clientFlags) given() bool { return f.config != nil }

// complete reads the environment variables and the files.
func (f *clientFlags) complete(getenv func(string) string) error {
	for name, path := range map[string]*string{
		"cacert": &f.Authority, "cert": &f.Cert, "key": &f.Key,
	} {
		if *path == "" {
			*path = term.Variable(getenv(term.EnvName(name)))
		}
	}
	if f.ClientOptions == (certs.ClientOptions{}) {
		return nil
	}
	if (f.Cert == "") != (f.Key == "") {
		return errors.New("--cert and --key go together")
	}
	var err error
	f.config, err = f.Config()
	return err
}
