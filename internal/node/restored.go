package node

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// restored describes, in node.json, the backup that the cluster started from.
type restored struct {
	// Token is the cluster's token (restoredToken).
	Token string `json:"token"`
	// Checksum is the backup's checksum in hexadecimal; Revision is the revision of the
	// keys.
	Checksum string      `json:"checksum"`
	Revision kv.Revision `json:"revision"`
	// Finished says that the restore is complete.
	Finished bool `json:"finished"`
}

// whole reports false for an unfinished restore.
func (r *restored) whole() bool { return r == nil || r.Finished }

func (d *description) unfinished(dir string) error {
	return kv.Invalid("data: the restore of a backup into %s was not finished; "+
		"restore it again, or remove the directory", dir)
}

// tokenPrefix is the prefix of the tokens of clusters that started from a backup, and
// of no others: only nodes that restored the backup may found them.
const tokenPrefix = "restored-"

// restoredToken returns the token of a cluster that starts from a backup, with first
// revision at and with or without users. Other backups lead to other tokens. If cl has
// no token, it depends on the addresses, as without a backup.
func (cl Cluster) restoredToken(
	checksum [sha256.Size]byte, at kv.Revision, withoutUsers bool,
) string {
	h := sha256.New()
	fmt.Fprintf(h, "%x %d %s %s", checksum, int64(at), cl.id(), cl.Token)
	if withoutUsers {
		fmt.Fprint(h, " without users")
	}
	return tokenPrefix + hex.EncodeToString(h.Sum(nil)[:sha256.Size/2])
}

// isRestored reports whether the token belongs to a cluster that started from a backup.
func (cl Cluster) isRestored() bool { return strings.HasPrefix(cl.Token, tokenPrefix) }

// origin describes the backup that the cluster started from, for errors. It is "" if
// there is none.
func (d *description) origin() string {
	if d.Restored == nil {
		return ""
	}
	return fmt.Sprintf("restored from the backup %.8s…; its --initial-cluster-token is %s",
		d.Restored.Checksum, d.Restored.Token)
}
