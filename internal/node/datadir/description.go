package datadir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage"
)

// descriptionBytesMax is far more than a description takes.
const descriptionBytesMax = 1 << 20

// Description is the content of node.json: enough to refuse a directory before anything
// in it is changed.
type Description struct {
	Format  int          `json:"format"`
	Cluster kv.ClusterID `json:"cluster,string"`
	Name    string       `json:"name"`
	Shape   string       `json:"shape"`
	// Node is the node's ID if the shard map lists the members. It is 0 as long as no
	// node has joined or left, since then the configuration lists them.
	Node kv.NodeID `json:"node,omitempty"`
	// Engine is the storage engine, "" for Pebble.
	Engine storage.Name `json:"engine,omitempty"`
	// Restored is set if the cluster started from a backup.
	Restored *Restored `json:"restored,omitempty"`
	// Recovering is the new cluster ID of an unfinished recovery, 0 if there is none.
	Recovering kv.ClusterID `json:"recovering,omitempty,string"`
	// Sum is a checksum of the other fields; files of earlier versions have none.
	Sum string `json:"sum,omitempty"`
}

// Restored describes, in node.json, the backup that the cluster started from.
type Restored struct {
	// Token is the cluster's token.
	Token string `json:"token"`
	// Checksum is the backup's checksum in hexadecimal; Revision is the revision of the
	// keys.
	Checksum string      `json:"checksum"`
	Revision kv.Revision `json:"revision"`
	// ReadOnly is true if the backup was restored only to be read.
	ReadOnly bool `json:"read_only,omitempty"`
	// Finished is true if the restore is complete.
	Finished bool `json:"finished"`
}

// IsFinished reports false for an unfinished restore.
func (r *Restored) IsFinished() bool { return r == nil || r.Finished }

// Origin describes the backup that the cluster started from, for errors. It is "" if
// there is none.
func (d *Description) Origin() string {
	if d.Restored == nil {
		return ""
	}
	return fmt.Sprintf("restored from the backup %.8s…; its --initial-cluster-token is %s",
		d.Restored.Checksum, d.Restored.Token)
}

// EngineName returns the name of the storage engine.
func (d *Description) EngineName() storage.Name { return cmp.Or(d.Engine, storage.Pebble) }

// CheckEngine refuses a directory whose engine this program was built without.
func (d *Description) CheckEngine(dir string) error {
	if d.EngineName().Check() != nil {
		return kv.Invalid("data: %s holds data of %s, which this program was built without; "+
			"build it with: go build -tags %[2]s", dir, d.EngineName())
	}
	return nil
}

// CheckReadable refuses a directory of a newer version, or of an unfinished restore.
func (d *Description) CheckReadable(dir string) error {
	switch {
	case d.Format > feature.FormatMax:
		return kv.Invalid("data: %s has format %d, this version understands up to %d; "+
			"it was written by a newer version", dir, d.Format, feature.FormatMax)
	case !d.Restored.IsFinished():
		return kv.Invalid("data: the restore of a backup into %s was not finished; "+
			"restore it again, or remove the directory", dir)
	}
	return nil
}

// RecoveringError returns the error for a directory whose recovery is unfinished.
func (d *Description) RecoveringError(dir string) error {
	return kv.Invalid("data: the recovery of %s was not finished; run miruvor recover again", dir)
}

// ReadDescription returns nil if the directory has no description.
func ReadDescription(files vfs.FS, dir string) (*Description, error) {
	path := files.PathJoin(dir, DescriptionFile)
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, Explain(dir, err)
	}
	data, err := io.ReadAll(io.LimitReader(f, descriptionBytesMax))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, kv.Invalid("data: %s: %v", path, err)
	}
	d, err := decodeDescription(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %s at offset 0: %v", kv.ErrCorrupt, path, err)
	}
	return d, nil
}

// decodeDescription refuses a description that differs in any byte from the one
// written.
func decodeDescription(data []byte) (*Description, error) {
	var d Description
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, err
	}
	if d.Format > feature.FormatMax {
		return &d, nil // of a newer version, which knows how to check it
	}
	if again, err := d.Encode(d.Sum != ""); err != nil || !bytes.Equal(again, data) {
		return nil, errors.Join(errors.New("it fails its checksum"), err)
	}
	return &d, nil
}

// Encode returns the file's content, with a checksum or, as in earlier versions,
// without.
func (d Description) Encode(sum bool) ([]byte, error) {
	d.Sum = ""
	data, err := json.MarshalIndent(d, "", "  ")
	if err == nil && sum {
		d.Sum = fmt.Sprintf("%08x", crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
		data, err = json.MarshalIndent(d, "", "  ")
	}
	return append(data, '\n'), err
}

// WriteDescription writes node.json atomically, also if the node crashes.
func (d *Dir) WriteDescription() error {
	data, err := d.Desc.Encode(true)
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return d.replaceFile(DescriptionFile, data)
}

// replaceFile writes a file atomically and durably.
func (d *Dir) replaceFile(name string, data []byte) error {
	if d.volatile {
		return nil
	}
	begun := d.Join(name + unfinished)
	f, err := d.FS.Create(begun, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = d.FS.Rename(begun, d.Join(name))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("data: %w", err), d.FS.Remove(begun))
	}
	return d.Sync(d.Path)
}

// FollowMap records durably that the shard map lists the cluster's members.
func (d *Dir) FollowMap(self kv.NodeID) error {
	d.describing.Lock()
	defer d.describing.Unlock()
	if d.Desc.Node != 0 {
		return nil
	}
	d.Desc.Node = self
	return d.WriteDescription()
}

// Format returns the format of a directory that is in use.
func (d *Dir) Format() int {
	d.describing.Lock()
	defer d.describing.Unlock()
	return d.Desc.Format
}

// RaiseFormat durably raises the format, if it is lower, so that earlier releases refuse the
// directory.
func (d *Dir) RaiseFormat(format int) error {
	d.describing.Lock()
	defer d.describing.Unlock()
	before := d.Desc.Format
	if before >= format {
		return nil
	}
	d.Desc.Format = format
	err := d.WriteDescription()
	if err != nil {
		d.Desc.Format = before
	}
	return err
}

// Rename records the node's new name durably.
func (d *Dir) Rename(name string) error {
	d.describing.Lock()
	defer d.describing.Unlock()
	d.Desc.Name = name
	return d.WriteDescription()
}

// Founders returns the names in Shape, in the order of their IDs. For a node that
// has joined, that is usually only its own. Nothing else in node.json has the names, and a new
// field would fail the checksum in earlier versions.
func (d *Description) Founders() (names []string) {
	for rest := strings.TrimPrefix(d.Shape, "nodes "); ; {
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return names
		}
		name, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
		names, rest = append(names, name), strings.TrimPrefix(rest[len(quoted):], " ")
	}
}

// FormerNames returns the names by which initial-cluster may still list the node of a
// directory: the last one, and the first. It is nil if the directory can't be read.
func FormerNames(dir string) []string {
	desc, _ := ReadDescription(vfs.Default, dir) // a start reports the error
	if desc == nil {
		return nil
	}
	return []string{desc.Name, desc.FirstName()}
}

// IsReadOnly reports whether a directory was restored only to be read.
func IsReadOnly(dir string) bool {
	desc, _ := ReadDescription(vfs.Default, dir) // a start reports the error
	return desc != nil && desc.Restored != nil && desc.Restored.ReadOnly
}

// FirstName returns the name with which the directory was created, or the present one if that
// is not known.
func (d *Description) FirstName() string {
	switch founders := d.Founders(); {
	case len(founders) == 1:
		return founders[0]
	case d.Node != 0 && int(d.Node) <= len(founders):
		return founders[d.Node-1]
	}
	return d.Name
}

// HasNode reports whether a directory holds a node. An unfinished restore does not
// count.
func HasNode(dir string) (bool, error) {
	found, err := ReadDescription(vfs.Default, dir)
	return found != nil && found.Restored.IsFinished(), err
}
