package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
)

// FoundersFile has the Founders.
const FoundersFile = "founders.json"

// Founders has the addresses with which a node entered its cluster. node.json has only names, and
// the shard map lists no members before its first change.
type Founders struct {
	// Cluster tells a record from before a recovery or a restore.
	Cluster kv.ClusterID `json:"cluster,string"`
	// Peer is the node's own peer address. Members has those of all, by name.
	Peer    string            `json:"peer"`
	Members map[string]string `json:"members"`
}

// WriteFounders records f durably, for the directory's cluster.
func (d *Dir) WriteFounders(f Founders) error {
	f.Cluster = d.Desc.Cluster
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return d.replaceFile(FoundersFile, append(data, '\n'))
}

// ReadFounders returns the description of a directory and its founders. Each is nil if it is not
// there.
func ReadFounders(dir string) (*Description, *Founders, error) {
	desc, _ := ReadDescription(vfs.Default, dir) // a start reports the error
	path := filepath.Join(dir, FoundersFile)
	data, err := os.ReadFile(path)
	if desc == nil || errors.Is(err, fs.ErrNotExist) {
		return desc, nil, nil
	}
	var f Founders
	if err == nil {
		err = json.Unmarshal(data, &f)
	}
	if err != nil {
		return desc, nil, fmt.Errorf("data: %s: %w; remove it, and start with the "+
			"--initial-cluster of the first start", path, err)
	}
	if f.Cluster != desc.Cluster {
		return desc, nil, nil
	}
	return desc, &f, nil
}

var shapeReplicas = lazy.Regexp(`, (\d+) replicas[^"]*$`)

// Replicas returns the number of replicas in Shape, 0 if it has none.
func (d *Description) Replicas() (count int) {
	if match := shapeReplicas().FindStringSubmatch(d.Shape); match != nil {
		count, _ = strconv.Atoi(match[1]) // they are digits
	}
	return count
}
