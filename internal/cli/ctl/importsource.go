package ctl

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// sourceFlags are the endpoints, the user and the TLS settings for the etcd to import.
type sourceFlags struct {
	endpoints          []string
	user               string
	cacert, cert, key  string
	insecureSkipVerify bool
}

func (s *sourceFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(&endpointList{list: &s.endpoints, flags: flags}, "from",
		"members of the etcd, http://host:port or https://host:port")
	flags.StringVar(&s.user, "from-user", "",
		"user of the etcd, name:password ["+term.FromUserEnv+"]")
	term.AddPath(flags, &s.cacert, "from-cacert", "", "CA certificates to verify the etcd's with")
	term.AddPath(flags, &s.cert, "from-cert", "", "client certificate for the etcd")
	term.AddPath(flags, &s.key, "from-key", "", "key of --from-cert")
	flags.BoolVar(&s.insecureSkipVerify, "from-insecure-skip-verify", false,
		"do not verify the etcd's certificate")
}

func (s *sourceFlags) check() error {
	var problems []error
	if len(s.endpoints) == 0 {
		problems = append(problems, errors.New("--from is missing, it names the etcd to import"))
	}
	for i, endpoint := range s.endpoints {
		address, err := readEndpoint(endpoint)
		if err != nil {
			problems = append(problems, fmt.Errorf("--from: %w", err))
			continue
		}
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		s.endpoints[i] = address
	}
	if s.user == "" {
		s.user = os.Getenv(term.FromUserEnv)
	}
	if s.user != "" && !strings.Contains(s.user, ":") {
		problems = append(problems, errors.New("--from-user must be name:password"))
	}
	if (s.cert == "") != (s.key == "") {
		problems = append(problems, errors.New("--from-cert and --from-key go together"))
	}
	return errors.Join(problems...)
}

// The keep-alives of the connection to the source; etcd refuses more than one in
// five seconds.
const (
	fromKeepAlive        = 10 * time.Second
	fromKeepAliveTimeout = 5 * time.Second
)

// open returns a client of the source, after it has reached an endpoint. The caller
// closes it.
func (s *sourceFlags) open(ctx context.Context, timeout time.Duration) (*clientv3.Client, error) {
	config, err := s.tls()
	if err != nil {
		return nil, err
	}
	if err := s.reach(ctx, min(timeout, dialTimeout), config); err != nil {
		return nil, err
	}
	name, password, _ := strings.Cut(s.user, ":")
	client, err := clientv3.New(clientv3.Config{
		Endpoints: s.endpoints, TLS: config, Username: name, Password: password,
		DialTimeout: timeout, DialKeepAliveTime: fromKeepAlive,
		DialKeepAliveTimeout: fromKeepAliveTimeout, Logger: zap.NewNop(),
	})
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	return client, nil
}

// hasTenants reports whether the source is a Miruvor that shows this user other tenants.
func (s *sourceFlags) hasTenants(ctx context.Context) bool {
	config, err := s.tls()
	if err != nil || s.user == "" && s.cert == "" { // tenants need authentication
		return false
	}
	options := httpclient.Options{Endpoints: s.endpoints, TLS: config}
	options.User, options.Password, _ = strings.Cut(s.user, ":")
	client, err := httpclient.New(options)
	if err != nil {
		return false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	status, err := client.Status(ctx)
	return err == nil && status.Tenants.Count > 0
}

// dialTimeout is the timeout for reaching an endpoint of the source.
const dialTimeout = 3 * time.Second

// reach returns the reason why no endpoint can be reached, which etcd's client does not
// tell. config is for endpoints with https://.
func (s *sourceFlags) reach(
	ctx context.Context, timeout time.Duration, config *tls.Config,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var problems []error
	for _, endpoint := range s.endpoints {
		scheme, address, _ := strings.Cut(endpoint, "://")
		var dialer interface {
			DialContext(ctx context.Context, network, address string) (net.Conn, error)
		} = &net.Dialer{}
		if scheme == "https" {
			dialer = &tls.Dialer{Config: config}
		}
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			err = checkRefusal(conn)
			_ = conn.Close() // it was only a test
		}
		if err == nil {
			return nil
		}
		err = explainDial(err, scheme == "https")
		problems = append(problems, fmt.Errorf("source: %s: %w", endpoint, err))
	}
	return errors.Join(problems...)
}

// tls returns nil if no endpoint uses TLS.
func (s *sourceFlags) tls() (*tls.Config, error) {
	isSecure := func(endpoint string) bool { return strings.HasPrefix(endpoint, "https://") }
	if !slices.ContainsFunc(s.endpoints, isSecure) {
		return nil, nil //nolint:nilnil // no TLS is no error
	}
	options := certs.ClientOptions{
		Files:              certs.Files{Cert: s.cert, Key: s.key, Authority: s.cacert},
		InsecureSkipVerify: s.insecureSkipVerify,
	}
	config, err := options.Config()
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	return config, nil
}
