package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/control"
)

func TestAutoCompactionSettings(t *testing.T) {
	for _, c := range []struct {
		mode, retention string
		want            control.AutoCompaction
		problem         string
	}{
		{"periodic", "0", control.AutoCompaction{}, ""},
		{"periodic", "2", control.AutoCompaction{Retention: 2 * time.Hour}, ""},
		{"periodic", "30m", control.AutoCompaction{Retention: 30 * time.Minute}, ""},
		{"periodic", "0s", control.AutoCompaction{}, ""},
		{"revision", "0", control.AutoCompaction{}, ""},
		{"revision", "1000", control.AutoCompaction{Revisions: 1000}, ""},
		{"periodic", "10ms", control.AutoCompaction{}, "10ms, it must be from 1s to 366 days"},
		{"periodic", "-1", control.AutoCompaction{}, "-1h0m0s, it must be from 1s to 366 days"},
		{"periodic", "99999999999", control.AutoCompaction{}, "it must be from 1s to 366 days"},
		{"periodic", "long", control.AutoCompaction{}, `"long", it must be an age like 30m`},
		{"revision", "1h", control.AutoCompaction{}, `"1h", it must be a number of revisions`},
		{"revision", "-5", control.AutoCompaction{}, `"-5", it must be a number of revisions`},
		{"revision", "9999999999999999", control.AutoCompaction{}, "revisions are outside 0 to"},
	} {
		config, problems := load(t, []string{
			"--auto-compaction-mode", c.mode, "--auto-compaction-retention", c.retention,
		}, nil, "")
		if c.problem != "" {
			if !strings.Contains(problems, "auto-compaction-retention") ||
				!strings.Contains(problems, c.problem) {
				t.Errorf("%s %s: the problem is %q, want %q", c.mode, c.retention, problems,
					c.problem)
			}
			continue
		}
		if got := config.Node.AutoCompaction; problems != "" || got != c.want {
			t.Errorf("%s %s: %+v, want %+v; %s", c.mode, c.retention, got, c.want, problems)
		}
	}
}
