package settings

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/backup/archive"
)

// backupOptions say where and when the cluster writes its backups.
type backupOptions struct {
	To          string
	every, keep time.Duration
	history     bool
}

func (b *backupOptions) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&b.To, "backup-to", "",
		"s3://BUCKET/PREFIX or a folder: where the cluster puts\n"+
			"backups of itself. Keys come from AWS_ACCESS_KEY_ID and\n"+
			"AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials")
	flags.DurationVar(&b.every, "backup-every", time.Hour, "time between two backups")
	flags.DurationVar(&b.keep, "backup-keep", 7*24*time.Hour,
		"age at which backups are removed, but never the last one;\n0 keeps all")
	flags.BoolVar(&b.history, "backup-history", false,
		"also keep all changes between two backups, to restore\nany revision")
	flags.Lookup("backup-every").DefValue = "1h"
	flags.Lookup("backup-keep").DefValue = "7d"
}

// plan returns the backup plan of the flags.
func (b *backupOptions) plan() (archive.Plan, error) {
	if b.To == "" {
		return archive.Plan{}, nil
	}
	to, err := archive.New(b.To)
	if err != nil {
		return archive.Plan{}, fmt.Errorf("--backup-to: %w", err)
	}
	return archive.Plan{To: to, Every: b.every, Keep: b.keep, History: b.history}, nil
}
