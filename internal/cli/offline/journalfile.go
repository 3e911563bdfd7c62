package offline

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// journalJSON is the JSON form of a journal.
type journalJSON struct {
	File    string       `json:"file"`
	Cluster kv.ClusterID `json:"cluster_id,string"`
	Began   time.Time    `json:"began"`
	Ended   time.Time    `json:"ended"`
	Spans   []spanJSON   `json:"spans"`
}

// spanJSON has revisions of a tenant without a gap.
type spanJSON struct {
	Name  string      `json:"name"`
	Shard kv.ShardID  `json:"shard"`
	First kv.Revision `json:"first_revision"`
	Last  kv.Revision `json:"last_revision"`
	Until time.Time   `json:"until"`
}

func (j *journalJSON) add(s *backup.Span) backup.Sink {
	if n := len(j.Spans); n == 0 || j.Spans[n-1].Shard != s.Shard || j.Spans[n-1].Last != s.After {
		j.Spans = append(j.Spans, spanJSON{Name: s.Name, Shard: s.Shard, First: s.After})
	}
	last := &j.Spans[len(j.Spans)-1]
	last.Last, last.Until = s.Revision, s.Time
	return backup.Sink{}
}

// checkJournal verifies a journal, and prints what it has of each tenant.
func checkJournal(cmd *cobra.Command, form *term.Choice, file string, src io.Reader) error {
	j, out := journalJSON{File: file, Spans: []spanJSON{}}, cmd.OutOrStdout()
	sum, err := backup.ReadJournal(file, src, j.add)
	if err != nil {
		return err
	}
	j.Cluster, j.Began, j.Ended = sum.Cluster, sum.Began, sum.Time
	if form.Value == term.OutputJSON {
		return term.PrintJSON(out, j)
	}
	fields := []term.Field{
		{"file", file},
		{"cluster", j.Cluster},
		{"recorded", fmt.Sprintf("from %s to %s", formatTime(j.Began), formatTime(j.Ended))},
	}
	for _, s := range j.Spans {
		fields = append(fields, term.Field{"tenant", fmt.Sprintf(
			"%q from revision %d to %d, until %s", s.Name, int64(s.First), int64(s.Last),
			formatTime(s.Until))})
	}
	if err := term.PrintFields(out, fields); err != nil {
		return err
	}
	return printVerdict(out, form, file, "is a sound journal; a restore also needs its backup")
}
