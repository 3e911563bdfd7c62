package ctl

import (
	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// condition is the condition of a write to one key.
type condition struct {
	absent   bool
	revision int64
}

func addRevisionCondition(cmd *cobra.Command, c *condition) {
	cmd.Flags().Int64Var(&c.revision, "if-revision", 0,
		"only if the key was last changed at this revision")
}

func (c *condition) check() error {
	switch {
	case c.absent && c.revision != 0:
		return term.Usagef("--if-absent and --if-revision exclude each other")
	case c.revision < 0:
		return term.Usagef("--if-revision is %d, it must be positive", c.revision)
	}
	return nil
}

// guard returns a transaction that runs op if c holds, and otherwise reads the key.
func (c *condition) guard(key []byte, op kv.Op) kv.TxnRequest {
	req := kv.TxnRequest{Success: []kv.Op{op}}
	switch {
	case c.absent:
		req.Compares = []kv.Compare{{Key: key, Target: kv.CompareVersion}}
	case c.revision != 0:
		req.Compares = []kv.Compare{{Key: key, Target: kv.CompareMod, Number: c.revision}}
	default:
		return req
	}
	current := &kv.RangeRequest{Range: kv.PointRange(key), KeysOnly: true}
	req.Failure = []kv.Op{{Range: current}}
	return req
}

// refused returns the reason why c did not hold; shown is the key as text.
func (c *condition) refused(shown string, resp *kv.TxnResponse) error {
	found := resp.Results[0].Range.KVs
	switch {
	case len(found) == 0:
		return term.Nof("there is no key %s", shown)
	case c.absent:
		return term.Nof("key %s exists, at revision %d", shown, int64(found[0].ModRevision))
	}
	return term.Nof("key %s is at revision %d, not %d", shown, int64(found[0].ModRevision),
		c.revision)
}
