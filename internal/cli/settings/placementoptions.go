package settings

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/placement"
)

// placementOptions are the settings of placement: the node's zone, when lost nodes are
// replaced, and when shards are split. snapshotRate limits the speed at which shards
// are copied.
type placementOptions struct {
	replaceAfter   time.Duration
	labels         []string
	avoidLeading   bool
	autoSplit      bool
	autoSplitBytes int64
	autoSplitLoad  int64
	snapshotRate   int64
}

const (
	replaceAfterFloor   = 10 * time.Second
	replaceAfterDefault = 30 * time.Minute
	// zoneBytesMax is the maximum length of a zone's name.
	zoneBytesMax = 64
	// autoSplitBytesMin is the approximate size of the engine's memtables, whose data
	// is not measured.
	autoSplitBytesMin     = 16 << 20
	autoSplitBytesDefault = 8 << 30
	// autoSplitLoadMin leaves enough requests to tell where the load is.
	autoSplitLoadMin = 100
	// With snapshotRateMin, 8 GiB of keys and values take two and a half hours, with
	// snapshotRateDefault less than five minutes.
	snapshotRateMin     = 1 << 20
	snapshotRateDefault = 32 << 20
)

func (p *placementOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.DurationVar(&p.replaceAfter, "replace-lost-after", replaceAfterDefault,
		"a node that no other reaches for so long is lost: other nodes\n"+
			"get its copies, if there are more than --replicas.\n"+
			"At least 10s; 0: never")
	flags.StringSliceVar(&p.labels, "label", nil,
		"zone=NAME: where the node is. The copies of a shard are\n"+
			"spread over as many zones as there are")
	flags.Lookup("label").DefValue = "" // instead of []
	flags.BoolVar(&p.avoidLeading, "avoid-leading", false,
		"leave the leadership of shards to other nodes: for a node that is\n"+
			"far from the others and from the clients")
	flags.BoolVar(&p.autoSplit, "auto-split", true,
		"split shards at --auto-split-bytes or --auto-split-load")
	term.AddSize(flags, &p.autoSplitBytes, "auto-split-bytes", autoSplitBytesDefault,
		"size at which a shard is split, on the disk of a node;\nat least 16MiB")
	flags.Int64Var(&p.autoSplitLoad, "auto-split-load", placement.BusyLoad,
		"writes a second at which a shard is split, if another node has\n"+
			"time for half of them. Four reads count as a write. 0: never")
	term.AddSize(flags, &p.snapshotRate, "snapshot-rate", snapshotRateDefault,
		"bytes a second that the node sends at most to new copies of its\n"+
			"shards, and to those that were away for long. 0: no limit")
}

// splitAt returns a limit at which shards are split, or 0 if they never are.
func (p *placementOptions) splitAt(limit int64) int64 {
	if !p.autoSplit {
		return 0
	}
	return limit
}

// zone returns the label zone. It may be empty, as from a template on a machine without one.
func (p *placementOptions) zone() (string, error) {
	zone := ""
	for _, label := range p.labels {
		name, value, ok := strings.Cut(label, "=")
		if !ok || name != "zone" || len(value) > zoneBytesMax {
			return "", fmt.Errorf("--label is %q, it must be zone=NAME, with a name of up to %d "+
				"bytes", label, zoneBytesMax)
		}
		zone = value
	}
	return zone, nil
}

func (p *placementOptions) check() error {
	var problems []error
	if d := p.replaceAfter; d != 0 && d < replaceAfterFloor {
		problems = append(problems, fmt.Errorf("--replace-lost-after is %v, it must be 0 or at "+
			"least %v", d, replaceAfterFloor))
	}
	if p.autoSplitBytes < autoSplitBytesMin {
		problems = append(problems, fmt.Errorf("--auto-split-bytes is %d, it must be at least "+
			"16MiB; --auto-split=false has no shard split", p.autoSplitBytes))
	}
	if l := p.autoSplitLoad; l != 0 && l < autoSplitLoadMin {
		problems = append(problems, fmt.Errorf("--auto-split-load is %d, it must be 0 or at least "+
			"%d", l, autoSplitLoadMin))
	}
	if r := p.snapshotRate; r != 0 && r < snapshotRateMin {
		problems = append(problems, fmt.Errorf("--snapshot-rate is %d, it must be 0 or at least "+
			"1MiB", r))
	}
	return errors.Join(problems...)
}
