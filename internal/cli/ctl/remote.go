package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

const (
	EndpointDefault = "127.0.0.1:2379"
	timeoutDefault  = 10 * time.Second
	// patience is the time after which an endpoint counts as frozen.
	patience = time.Second
	// causeTimeout is the time to ask for the cause after a request has timed out.
	causeTimeout = 300 * time.Millisecond
)

// Remote is the cluster for a client command.
type Remote struct {
	endpoints []string
	timeout   time.Duration
	tls       clientFlags
	signIn    signIn
	context   contextFlag
	// causeTimeout is the constant, except in tests.
	causeTimeout time.Duration
}

// AddRemote adds the flags for the cluster.
func AddRemote(cmd *cobra.Command) *Remote {
	r := &Remote{endpoints: []string{EndpointDefault}, causeTimeout: causeTimeout}
	cmd.GroupID = term.GroupClient
	endpoints := &endpointList{list: &r.endpoints, flags: cmd.Flags()}
	cmd.Flags().Var(endpoints, "endpoints",
		"nodes to ask, host:port,host:port; the next is tried\n"+
			"when one does not answer\n["+term.EndpointsEnv+"]")
	cmd.Flags().DurationVar(&r.timeout, "timeout", timeoutDefault,
		"how long to wait for an answer")
	r.tls.add(cmd)
	r.signIn.add(cmd)
	if err := cmd.RegisterFlagCompletionFunc("tenant", r.completeTenants); err != nil {
		panic(err) // the flag was added a line above
	}
	r.context.add(cmd)
	cmd.Flags().SetNormalizeFunc(etcdctlFlag)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		getenv, err := r.context.apply(cmd)
		if err != nil {
			return err
		}
		if !endpoints.given {
			if err := checkEndpointsVariable(os.Environ()); err != nil {
				return err
			}
			if given := notation.List(term.Variable(getenv(term.EndpointsEnv))); len(given) > 0 {
				r.endpoints = given
			}
		}
		if err := endpoints.checkSplit(args); err != nil {
			return err
		}
		if err := r.tls.complete(getenv); err != nil {
			return term.Usage(err)
		}
		if err := r.signIn.complete(cmd, getenv); err != nil {
			return err
		}
		return cmp.Or(r.checkScope(cmd, args), r.check())
	}
	return r
}

func (r *Remote) check() error {
	if r.timeout <= 0 {
		return term.Usagef("--timeout is %v, it must be positive", r.timeout)
	}
	for i, endpoint := range r.endpoints {
		address, err := readEndpoint(endpoint)
		if err != nil {
			return term.Usage(fmt.Errorf("--endpoints: %w", err))
		}
		if (r.tls.given() || r.context.usesTLS) && !strings.Contains(endpoint, "://") {
			address = "https://" + address
		}
		r.endpoints[i] = address
	}
	client, err := r.open()
	if err != nil {
		return term.Usage(fmt.Errorf("--endpoints: %w", err))
	}
	client.Close()
	return nil
}

// open returns a client of the cluster; the caller closes it.
func (r *Remote) open() (*httpclient.Client, error) {
	return httpclient.New(r.options(r.endpoints...))
}

// options returns the options of a client for some of the endpoints.
func (r *Remote) options(endpoints ...string) httpclient.Options {
	return httpclient.Options{
		Endpoints: endpoints, TLS: r.tls.config, User: r.signIn.user, Password: r.signIn.password,
		Tenant: r.signIn.tenant, Patience: min(patience, r.timeout/4),
	}
}

// do runs one request.
func (r *Remote) do(
	cmd *cobra.Command, request func(context.Context, *httpclient.Client) error,
) error {
	client, err := r.open()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), r.timeout)
	defer cancel()
	return term.Ended(cmd.Context(), r.withCause(cmd.Context(), client, request(ctx, client)))
}

// withCause adds what a node's status says to an error that only tells that the time was out. A
// node gives a request all its time, since it may succeed at the last moment.
func (r *Remote) withCause(ctx context.Context, client *httpclient.Client, err error) error {
	if err == nil || !errors.Is(err, httpclient.ErrNoAnswer) &&
		err.Error() != kv.ErrTimeout.Error() && err.Error() != kv.ErrUncertain.Error() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.causeTimeout)
	defer cancel()
	st, failed := client.Status(ctx)
	if failed != nil {
		return err
	}
	var causes, absent []string
	if st.Waiting != "" {
		causes = append(causes, st.Name+" waits for "+st.Waiting)
	}
	for _, n := range st.Nodes {
		if !n.Connected && !verdict.IsNotStarted(&n) {
			absent = append(absent, n.Label())
		}
	}
	if len(absent) > 0 {
		causes = append(causes, verdict.NameAbsent(absent))
	}
	if len(causes) == 0 {
		return err
	}
	return fmt.Errorf("%w; %s; see miruvor status", err, strings.Join(causes, "; "))
}

// etcdctlFlags has flags of etcdctl, with their names here.
var etcdctlFlags = map[string]string{
	"rev": "revision", "command-timeout": "timeout",
	"prev-kv": "prev", "count-only": "count", "endpoint": "endpoints",
	"insecure-skip-tls-verify": "insecure-skip-verify",
}

// etcdctlFlag implements pflag.NormalizeFunc.
func etcdctlFlag(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if ours, ok := etcdctlFlags[name]; ok {
		name = ours
	}
	return pflag.NormalizedName(name)
}

// askAll asks all nodes of the cluster for their status.
func (r *Remote) askAll(ctx context.Context) []kv.StatusAnswer {
	return survey.AskAll(ctx, r.options(r.endpoints...))
}
