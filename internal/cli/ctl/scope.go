package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/cli/term"
)

// scope says what a command does with --tenant.
type scope uint8

const (
	// ofCluster refuses all but the default tenant.
	ofCluster scope = iota
	// inTenant acts there, or shows the cluster as that tenant sees it.
	inTenant
	// inArgument is ofCluster, but accepts the tenant that its first argument names.
	inArgument
)

// scopes has the commands that call a cluster. One that is missing has the scope of its parent.
var scopes = map[string]scope{
	"put": inTenant, "get": inTenant, "del": inTenant, "scan": inTenant, "txn": inTenant,
	"watch": inTenant, "lease": inTenant, "load": inTenant, "dump": inTenant, "compact": inTenant,
	"du": inTenant, "history": inTenant, "undo": inTenant, "alarm": inTenant, "bench": inTenant,
	"backup": inTenant, "import": inTenant, "promote": inTenant, "shell": inTenant,
	"status": inTenant, "top": inTenant, "slow": inTenant,
	"context": inTenant, "dashboard": inTenant, "node list": inTenant, "node show": inTenant,
	"shard list": inTenant,

	"tenant": inArgument,

	"user": ofCluster, "role": ofCluster, "auth": ofCluster, "node": ofCluster, "shard": ofCluster,
	"rebuild": ofCluster, "tenant create": ofCluster, "tenant list": ofCluster,
	"backup list": ofCluster, "backup changes": ofCluster, "events": ofCluster,
	"compare": ofCluster,
}

func scopeOf(cmd *cobra.Command) (s scope, declared bool) {
	for ; cmd.HasParent() && !declared; cmd = cmd.Parent() {
		s, declared = scopes[strings.TrimPrefix(cmd.CommandPath(), cmd.Root().CommandPath()+" ")]
	}
	return s, declared
}

// checkScope returns an error if a command would ignore a tenant.
func (r *Remote) checkScope(cmd *cobra.Command, args []string) error {
	tenant := r.signIn.tenant
	s, _ := scopeOf(cmd)
	if s == inTenant || s == inArgument && len(args) > 0 && args[0] == tenant {
		return nil
	}
	err := auth.RefuseTenant("this command", tenant)
	if err == nil {
		return nil
	}
	hint := ""
	if cmd.HasParent() && cmd.Parent().Name() == "user" {
		hint = ". miruvor tenant set NAME --for USER gives a user to a tenant"
	}
	if r.IsFromContext("tenant") {
		return term.Usagef("this command does not act inside the tenant %q, which the context "+
			"names; add --tenant %s%s", tenant, auth.DefaultTenant, hint)
	}
	return term.Usagef("%v by --tenant or %s%s", err, term.EnvName("tenant"), hint)
}

const onlyDefault = "miruvor: the keys of tenants are left out; choose one with --tenant"

// noteTenants tells root that a command has left out the tenants. more continues the sentence.
func (r *Remote) noteTenants(cmd *cobra.Command, more string) {
	if r.signIn.tenant != "" {
		return
	}
	_ = r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		if st, _ := client.Status(ctx); st.Tenants.Count > 0 { // others may not see them
			fmt.Fprintln(cmd.ErrOrStderr(), onlyDefault+more)
		}
		return nil
	})
}
