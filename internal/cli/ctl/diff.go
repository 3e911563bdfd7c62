package ctl

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/cli/valuetext"
	"github.com/miruvor/miruvor/internal/kv"
)

// valueBefore returns the value that a put has replaced, nil if it has created its key.
func valueBefore(ctx context.Context, store kv.Store, put *kv.KeyValue) ([]byte, error) {
	if put.Version == 1 {
		return nil, nil
	}
	resp, err := store.Range(ctx,
		kv.RangeRequest{Range: kv.PointRange(put.Key), Revision: put.ModRevision - 1})
	if errors.Is(err, kv.ErrCompacted) {
		err = kv.Because(err, "the value from before revision %d has been compacted",
			int64(put.ModRevision))
	}
	if err != nil || len(resp.KVs) == 0 {
		return nil, err
	}
	return resp.KVs[0].Value, nil
}

// shownDiffMax bounds the lines of a change in a history.
const shownDiffMax = 40

// shortDiff returns the beginning of a diff, indented.
func shortDiff(before, after []byte, revision kv.Revision) string {
	lines := strings.Split(strings.TrimSuffix(valuetext.Diff(before, after), "\n"), "\n")
	if len(lines) > shownDiffMax {
		lines = append(lines[:shownDiffMax], fmt.Sprintf(
			"… miruvor get --diff --revision %d has all %d lines", int64(revision), len(lines)))
	}
	return "    " + strings.Join(lines, "\n    ") + "\n"
}
