package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func newAlarm() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alarm",
		Short: "List alarms, and disarm them",
		Long: `A node raises an alarm when somebody has to act. While a node is over its quota,
or no majority has room on its disks, its shards refuse puts and new leases. They
accept deletes and compactions, which free space. The alarm of a full disk ends by
itself. Others stay until they are disarmed, and a node that is still over its quota
raises its alarm again at once.`,
		Example: "  miruvor alarm list\n  miruvor alarm disarm",
	}
	return term.WithSubcommands(cmd, newAlarmList(), newAlarmDisarm())
}

// alarmCommand has the common parts of the commands for alarms.
type alarmCommand struct {
	*Remote
	output *term.Choice
}

func (c *alarmCommand) addTo(cmd *cobra.Command) *cobra.Command {
	c.Remote, c.output = AddRemote(cmd), term.NewChoice(term.OutputTable, term.OutputJSON)
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	cmd.Args, cmd.ValidArgsFunction = cobra.ExactArgs(0), cobra.NoFileCompletions
	return cmd
}

func newAlarmList() *cobra.Command {
	c := &alarmCommand{}
	return c.addTo(&cobra.Command{
		Use:   "list",
		Short: "List the alarms of the cluster",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.show(cmd, (*httpclient.Client).Alarms)
		},
	})
}

func newAlarmDisarm() *cobra.Command {
	c, node := &alarmCommand{}, uint64(0)
	cmd := c.addTo(&cobra.Command{
		Use:   "disarm",
		Short: "Clear the alarms of the cluster, and print which there were",
		RunE: func(cmd *cobra.Command, _ []string) error {
			of := kv.Alarm{Node: kv.NodeID(node)}
			return c.show(cmd, func(
				client *httpclient.Client, ctx context.Context,
			) ([]kv.Alarm, error) {
				return client.ClearAlarms(ctx, of)
			})
		},
	})
	cmd.Flags().Uint64Var(&node, "node", 0, "only the alarms of the node with this id")
	return cmd
}

// show prints the returned alarms, one a line.
func (c *alarmCommand) show(
	cmd *cobra.Command, get func(*httpclient.Client, context.Context) ([]kv.Alarm, error),
) error {
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		alarms, err := get(client, ctx)
		if err != nil {
			return err
		}
		j := kvjson.NewAlarms(alarms)
		if j.Tenants, err = client.TenantAlarms(ctx); err != nil {
			return err
		}
		if c.output.Value == term.OutputJSON {
			return term.PrintJSON(cmd.OutOrStdout(), j)
		}
		return term.PrintLines(cmd.OutOrStdout(), alarmLines(j), strings.Clone)
	})
}

func alarmLines(j kvjson.Alarms) (lines []string) {
	for _, a := range j.Alarms {
		lines = append(lines, fmt.Sprintf("node %d: %v", uint64(a.Node), a.Kind))
	}
	for _, t := range j.Tenants {
		for _, a := range t.Alarms {
			lines = append(lines, fmt.Sprintf(
				"tenant %s: %v, which stays until miruvor alarm disarm --tenant %[1]s",
				t.Name, a.Kind))
		}
	}
	return lines
}
