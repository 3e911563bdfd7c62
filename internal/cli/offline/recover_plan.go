package offline

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/notation"
)

func newRecoverReport() *cobra.Command {
	return term.AcceptJSON(&cobra.Command{
		Use:   "report DIR",
		Short: "Describe the data of a stopped survivor",
		Long: `Describe the data of a stopped survivor, for miruvor recover plan.

It changes nothing. The report has no values, and no keys but the shard boundaries.`,
		Example: "  miruvor recover report /var/lib/miruvor > n1.report",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := repair.ReadReport(args[0])
			if err == nil {
				_, err = cmd.OutOrStdout().Write(report.Encode())
			}
			return err
		},
	})
}

func newRecoverPlan() *cobra.Command {
	var lost []string
	cmd := &cobra.Command{
		Use:   "plan REPORT...",
		Short: "Compute one plan from the reports of all survivors",
		Long: `Compute one plan from the reports of all survivors, on any machine.

It changes nothing. The plan goes to standard output, and what it keeps and loses to standard
error. Each member of the cluster must have a report, or be named with --lost.`,
		Example: "  miruvor recover plan n1.report n2.report --lost n3,n4,n5 > recovery.plan",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var reports []*recovery.Report
			for _, path := range args {
				report, err := readRecoveryFile(cmd, path, recovery.DecodeReport)
				if err != nil {
					return err
				}
				reports = append(reports, report)
			}
			plan, err := recovery.NewPlan(reports, lost, kv.RevisionOfTime(time.Now()))
			if err != nil {
				return err
			}
			_, err = cmd.OutOrStdout().Write(plan.Encode())
			return errors.Join(err, printPlan(cmd.ErrOrStderr(), plan))
		},
	}
	cmd.Flags().StringSliceVar(&lost, "lost", nil, "names or ids of the nodes whose data is lost")
	return term.AcceptJSON(cmd)
}

func newRecoverApply() *cobra.Command {
	var given consent
	cmd := &cobra.Command{
		Use:   "apply DIR PLAN",
		Short: "Apply the plan to a stopped survivor",
		Long: `Apply the plan to a stopped survivor. The old data stays in DIR/.before-recovery.

It refuses if the node's data has changed since its report. If it is interrupted, run it again.
Without --accept-data-loss it only shows the plan. PLAN may be - for standard input.`,
		Example: "  miruvor recover apply /var/lib/miruvor recovery.plan --accept-data-loss",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			plan, err := readRecoveryFile(cmd, args[1], recovery.DecodePlan)
			if err != nil {
				return err
			}
			if !given.accept {
				return errors.Join(printPlan(cmd.OutOrStdout(), plan),
					errors.New("nothing was changed: to apply the plan, add --accept-data-loss"))
			}
			if err := repair.ApplyPlan(args[0], plan, given.options()...); err != nil {
				return err
			}
			printKept(cmd.OutOrStdout(), args[0])
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "plan %s is applied here\nonce it is on all "+
				"survivors (%s), start them as before\n", plan.ID(), survivors(plan))
			return err
		},
	}
	given.addFlags(cmd)
	return cmd
}

// recoveryFileBytesMax is far more than the plan for the most shards takes.
const recoveryFileBytesMax = 256 << 20

// readRecoveryFile reads a report or a plan. The path - is standard input.
func readRecoveryFile[T any](
	cmd *cobra.Command, path string, decode func([]byte) (*T, error),
) (*T, error) {
	in := cmd.InOrStdin()
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(notation.TextReader(in), recoveryFileBytesMax))
	if err != nil {
		return nil, err
	}
	content, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}

var stateTexts = map[recovery.State]string{
	recovery.Complete: "complete",
	recovery.Behind:   "may lack the last writes",
	recovery.Outdated: "OLD: from before a split or merge",
	recovery.Empty:    "LOST: begins empty",
}

func stateText(s *recovery.Shard) string {
	if s.State == recovery.Empty && s.Shard.IsTenant() {
		return "LOST: serves nothing until it is restored"
	}
	return stateTexts[s.State]
}

func printPlan(out io.Writer, plan *recovery.Plan) error {
	fmt.Fprintf(out, "Plan %s keeps %s", plan.ID(), survivors(plan))
	if len(plan.Lost) > 0 {
		fmt.Fprintf(out, " and removes %s", strings.Join(plan.Lost, ", "))
	}
	fmt.Fprint(out, ".\n\n")
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tFROM\tTO\tKEPT ON\tDATA")
	worst := recovery.Complete
	for _, s := range plan.All() {
		from, to := term.ShortBounds.OfShard(s.Shard, plan.Map.TenantName(s.Shard), s.Range())
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\n", uint32(s.Shard), from, to,
			namesInPlan(plan, s.VotingNodes()), stateText(&s))
		worst = max(worst, s.State)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	text := "Writes that only the lost nodes had are gone, even acknowledged ones. The last " +
		"transactions over several shards may be left in part."
	if plan.Shards[0].State != recovery.Complete {
		text += " The last changes of leases and users may be gone, even auth enable."
		if len(plan.Tenants) > 0 && plan.Map.System.Catalog == 0 {
			text += " A tenant that was just made may be detached, and its prefix empty: " +
				"see miruvor tenant list."
		}
	}
	if worst >= recovery.Outdated {
		text += " Some shards are OLD or LOST: a backup may have more of their keys."
	}
	if worst == recovery.Complete {
		text = "Each shard has a majority. If machines were reverted to snapshots, transactions " +
			"over several shards may be left in part. Otherwise, unless you have applied a plan " +
			"before, you need none: start the survivors, and remove the lost nodes with miruvor " +
			"node remove."
	}
	_, err := fmt.Fprintf(out, "\n%s\n", term.Wrapped(text, term.LineMax, ""))
	printWarnings(out, plan.Warnings)
	return err
}

func survivors(plan *recovery.Plan) string {
	return namesInPlan(plan, slices.Collect(maps.Keys(plan.Reports)))
}

func namesInPlan(plan *recovery.Plan, ids []kv.NodeID) string {
	var names []string
	for _, id := range ids {
		names = append(names, plan.Map.NameOf(id))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
