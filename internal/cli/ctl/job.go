package ctl

import (
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

// runJob runs a long request and shows its progress in unit. The timeout is for a silent node.
func (r *Remote) runJob(cmd *cobra.Command, job httpclient.Job, unit string, result any) error {
	client, err := r.open()
	if err != nil {
		return err
	}
	defer client.Close()
	line := term.NewStatusLine(cmd.ErrOrStderr())
	defer line.Clear()
	job.SilenceMax = max(r.timeout, time.Second)
	job.Progress = func(p kvjson.JobProgress) {
		text := notation.Grouped(p.Done)
		if p.Total > 0 {
			text += " of " + notation.Grouped(max(p.Total, p.Done))
		}
		line.Show(text + " " + unit)
	}
	return term.Ended(cmd.Context(), client.Run(cmd.Context(), job, result))
}

// reportRowsMax is the highest --limit of a report.
const reportRowsMax = 10_000

// reportQuery returns the query for a report of so many rows about a range.
func reportQuery(keys kv.Range, limit int) (url.Values, error) {
	if limit < 1 || limit > reportRowsMax {
		return nil, term.Usagef("--limit is %d, it must be from 1 to %d", limit, reportRowsMax)
	}
	query := httpclient.RangeQuery(keys)
	query.Set("limit", strconv.Itoa(limit))
	return query, nil
}

// noteScope tells the user if a report leaves out keys.
func noteScope(cmd *cobra.Command, s kvjson.Scope) {
	if s.Restricted {
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: this covers only the keys that you may read")
	}
	if s.OmittedTenants > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), onlyDefault)
	}
}

// countOfKeys returns "1 key" or "1,500 keys".
func countOfKeys(n int64) string {
	if n == 1 {
		return "1 key"
	}
	return notation.Grouped(n) + " keys"
}
