package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/watermark"
)

// Of a file system, a twentieth is kept free, up to 256 MiB. On a small one it is
// more, up to a quarter: one compaction of the engine takes tens of MiB, however
// little is stored.
const (
	reserveDivisor      = 20
	reserveBytesMax     = 256 << 20
	reserveSmallDivisor = 4
	reserveSmallBytes   = 128 << 20
	reserveBytesMin     = 16 << 20
)

// ReserveOf returns how much of a file system to keep free.
func ReserveOf(totalBytes int64) int64 {
	return max(reserveBytesMin, min(totalBytes/reserveSmallDivisor, reserveSmallBytes),
		min(totalBytes/reserveDivisor, reserveBytesMax))
}

// Log segments and memtables are smaller on a small disk, so that the reserve holds several.
const (
	partDivisor  = 64
	PartBytesMin = 4 << 20
	PartBytesMax = 64 << 20
)

func partOf(totalBytes int64) int64 {
	return max(PartBytesMin, min(totalBytes/partDivisor, PartBytesMax))
}

// PartBytes returns the size of a log segment and of a memtable, and the maximum size
// of log entries that a shard keeps for slow followers.
func (d *Dir) PartBytes() int64 {
	part := int64(PartBytesMax)
	for _, v := range d.Volumes() {
		part = min(part, partOf(int64(v.TotalBytes)))
	}
	return part
}

// Volumes returns the known file systems of the log and of the engine. Each may be a
// separate volume; until they exist, the directory's counts.
func (d *Dir) Volumes() []vfs.DiskUsage {
	var list []vfs.DiskUsage
	for _, part := range []string{LogDir, EngineDir} {
		usage, err := d.FS.GetDiskUsage(d.Join(part))
		if err != nil {
			usage, err = d.FS.GetDiskUsage(d.Path)
		}
		if err == nil && usage.TotalBytes > 0 {
			list = append(list, usage)
		}
	}
	return list
}

// logRoomPart is the part of a growing log's size that has to stay free beside the reserve.
const logRoomPart = 4

// HasRoomForLog reports whether a log that has grown by so much for a snapshot may go on growing.
func (d *Dir) HasRoomForLog(grownBytes int64) bool {
	free, reserve := d.Room(LogDir)
	return reserve == 0 || grownBytes == 0 || free-reserve >= grownBytes/logRoomPart
}

// Room returns the free space of a part's file system and its reserve, both 0 if that is unknown.
func (d *Dir) Room(part string) (freeBytes, reserveBytes int64) {
	usage, err := d.FS.GetDiskUsage(d.Join(part))
	if err != nil || usage.TotalBytes == 0 {
		return 0, 0
	}
	return int64(usage.AvailBytes), ReserveOf(int64(usage.TotalBytes))
}

// CauseOf returns err, or that the directory is gone if that explains it. A file that can't be
// found would otherwise count as damaged, with the advice to rebuild the node.
func (d *Dir) CauseOf(err error) error {
	if !errors.Is(err, kv.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return cmp.Or(d.CheckPresent(), err)
}

// CheckPresent returns an error if the directory, or a part of it, was deleted or
// renamed. The node would then write to files without names, which are lost when the
// process ends.
func (d *Dir) CheckPresent() error {
	if d.volatile {
		return nil // there is none
	}
	gone := func(path string) bool {
		_, err := d.FS.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	lost := d.Path
	if !gone(d.Join(DescriptionFile)) {
		parts := []string{d.Join(LogDir), d.Join(EngineDir)}
		at := slices.IndexFunc(parts, gone)
		if at < 0 {
			return nil
		}
		lost = parts[at]
	}
	return fmt.Errorf("data: %s was removed or renamed while the node used it", lost)
}

// fileSynced is a file that both the log and the storage engine have, and never delete.
const fileSynced = "SYNCED"

// CheckWritable makes a small write to LogDir or EngineDir, which may have volumes of their own,
// and syncs it if durable is set. A node that is not asked to write would not notice that its disk
// hangs, or has become read-only. A part that is not open yet passes.
func (d *Dir) CheckWritable(part string, durable bool) error {
	if d.volatile {
		return nil // there is no directory
	}
	err := watermark.Touch(d.FS, d.FS.PathJoin(d.Join(part), fileSynced), durable)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// fileProbe exists only for a moment. If a crash leaves it behind, List takes it for harmless.
const fileProbe = ".probe"

// CheckCreates creates and deletes a file in a part, or with "" in the directory itself. A node
// writes to its open files for a long time before it needs a new one, and so would not notice that
// it has lost the permission, or that the disk has no inodes left.
func (d *Dir) CheckCreates(part string) error {
	if d.volatile {
		return nil // there is no directory
	}
	path := d.FS.PathJoin(d.Join(part), fileProbe)
	file, err := d.FS.Create(path, vfs.WriteCategoryUnspecified)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // CheckPresent reports that
	}
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), d.FS.Remove(path))
}
