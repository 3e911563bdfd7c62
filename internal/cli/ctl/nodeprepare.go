package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// rollout is the command that runs before Kubernetes changes the pods of a StatefulSet.
type rollout struct {
	nodeRemoval
	service    string
	lookupHost func(context.Context, string) ([]string, error)
}

func newNodePrepare() *cobra.Command {
	return (&rollout{lookupHost: net.DefaultResolver.LookupHost}).command()
}

func (r *rollout) command() *cobra.Command {
	r.nodeRemoval = nodeRemoval{userCommand: &userCommand{}, wait: true, ifExists: true}
	cmd := r.addTo(&cobra.Command{
		Use:   "prepare NAME COUNT",
		Short: "Prepare the nodes of a StatefulSet for an update",
		Long: `Prepare for an update that leaves the StatefulSet NAME with COUNT pods, named
NAME-0, NAME-1 and so on. The command fails if Kubernetes would restart one of them while
another is down. Otherwise it removes those from NAME-COUNT on, and waits until they have
left. The Helm chart runs it before each upgrade.`,
		Example: "  miruvor node prepare miruvor 3",
	}, 2)
	cmd.Flags().StringVar(&r.service, "if-resolves", "",
		"do nothing if this host name does not exist, as before\nthe first installation")
	// Before the first installation, the files of certificates may not exist either.
	readFlags := cmd.PreRunE
	cmd.PreRunE, cmd.RunE = nil, func(cmd *cobra.Command, args []string) error {
		count, err := strconv.Atoi(args[1])
		if err != nil || count < 1 {
			return term.Usagef("COUNT is %q, it must be 1 or more", args[1])
		}
		if installed, err := r.isInstalled(cmd); err != nil || !installed {
			return err
		}
		if err := readFlags(cmd, args); err != nil {
			return err
		}
		return r.prepare(cmd, statefulSet{name: args[0], count: count})
	}
	return cmd
}

// isInstalled takes only "no such host" for a no. A name server that fails proves nothing.
func (r *rollout) isInstalled(cmd *cobra.Command) (bool, error) {
	if r.service == "" {
		return true, nil
	}
	_, err := r.lookupHost(cmd.Context(), r.service)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		fmt.Fprintf(cmd.OutOrStdout(), "%s does not exist: there is no cluster yet\n", r.service)
		return false, nil
	}
	return true, err
}

func (r *rollout) prepare(cmd *cobra.Command, set statefulSet) error {
	var view overview.View
	err := r.do(cmd, func(ctx context.Context, client *httpclient.Client) (err error) {
		view, err = client.Cluster(ctx)
		return err
	})
	switch {
	case errors.Is(err, kv.ErrUnauthenticated), errors.Is(err, kv.ErrPermissionDenied):
		return fmt.Errorf("%w; the Helm chart takes a user from adminSecret", err)
	case err != nil:
		return err
	case !view.IsCurrent():
		return errors.New("the members are not known: the system shard's leader does not answer")
	}
	surplus, err := set.plan(view.Nodes)
	if err == nil && len(surplus) > 0 {
		err = r.run(cmd, surplus)
	}
	return err
}

// statefulSet is the pods name-0 to name-(count-1).
type statefulSet struct {
	name  string
	count int
}

// ordinal returns the number of a node's pod, -1 if the node is not of the set.
func (s statefulSet) ordinal(n verdict.Node) int {
	number, ok := strings.CutPrefix(n.Name, s.name+"-")
	if i, err := strconv.Atoi(number); ok && err == nil {
		return i
	}
	return -1
}

// plan returns the nodes to remove, or why the pods must not restart. Kubernetes restarts them
// from the last to the first, and waits only for those that it has restarted. So the last ones
// may be down, as they are after an update that has failed.
func (s statefulSet) plan(nodes []verdict.Node) (surplus []string, err error) {
	lastFirst := func(a, b verdict.Node) int { return s.ordinal(b) - s.ordinal(a) }
	restarted := ""
	for _, n := range slices.SortedFunc(slices.Values(nodes), lastFirst) {
		switch {
		case s.ordinal(n) >= s.count:
			surplus = append(surplus, n.Name)
		case n.Condition == verdict.StateReady:
			restarted = cmp.Or(restarted, n.Name)
		case restarted != "":
			return nil, fmt.Errorf("%s is %s, and an update would restart %s meanwhile: bring "+
				"%[1]s back or remove it, then try again", n.Name, n.Condition, restarted)
		}
	}
	return surplus, nil
}
