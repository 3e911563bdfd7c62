package health

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// DiskFull is the finding of a node whose disk has only its reserve left.
const DiskFull kv.FindingKind = "disk_full"

// Room says how much space a node's disk has left.
type Room uint8

const (
	// RoomAmple means that more than the reserve is free.
	RoomAmple Room = iota
	// RoomReserve means that the rest is for deletes and compactions.
	RoomReserve
	// RoomSpent means that most of the reserve is used too.
	RoomSpent
	// RoomNone means that a write waits for space. If it is one of the log, all others wait too.
	RoomNone
)

// RoomOf returns the room of a disk, which had the room before. A full disk must gain an eighth of
// its reserve, or its node would fail and return with each file that it writes or deletes.
func RoomOf(freeBytes, reserveBytes int64, before Room) Room {
	switch {
	case freeBytes < reserveBytes/4:
		return RoomSpent
	case freeBytes < reserveBytes,
		before != RoomAmple && freeBytes < reserveBytes+reserveBytes/8:
		return RoomReserve
	}
	return RoomAmple
}

func findFullDisks(c *Cluster) (found Findings) {
	withRoom := 0
	for r := range c.reporting {
		if r.Facts.Room == RoomAmple {
			withRoom++
		}
	}
	for r := range c.reporting {
		if r.Facts.Room == RoomAmple {
			continue
		}
		effect := " is full, so it stores no more puts"
		remedy := "Free space or enlarge the disk, or delete keys and compact."
		switch {
		case r.Facts.Room == RoomSpent && 2*withRoom > len(c.Reports): // they go on without it
			effect = " is full, so it stores no more puts or deletes"
			remedy = "Free space or enlarge the disk."
		case r.Facts.Room == RoomNone:
			effect = " is full to the last byte, so any request that needs this node can time " +
				"out, even a read or a delete"
			remedy = "Free space or inodes, or enlarge the disk."
		}
		found = append(found, kv.Finding{
			Kind: DiskFull, Node: r.Node, Severity: kv.SeverityFailed, Widespread: withRoom == 0,
			Cause:  "the disk of " + r.Name + effect,
			Remedy: remedy + " The node then catches up by itself.",
		})
	}
	return found
}

// HaveQuorum reports whether a shard has a majority of voting nodes that store entries now, without
// one of them. That may be 0. A node whose fault has yet to stop it counts, or one full disk beside
// it would stop all puts.
func (fs Findings) HaveQuorum(shard kv.ShardID, voters []kv.NodeID, without kv.NodeID) bool {
	mayStillWrite := func(f kv.Finding) bool {
		return f.Kind == FileDamaged || f.Kind == DiskUnwritable || f.Kind == NodeRestarting
	}
	if slices.ContainsFunc(fs, mayStillWrite) {
		fs = slices.DeleteFunc(slices.Clone(fs), mayStillWrite)
	}
	working := 0
	for _, node := range voters {
		if node != without && fs.CountsForQuorum(node, shard) {
			working++
		}
	}
	return working > len(voters)/2
}

// FullAmong returns those of the nodes whose disks are full.
func (fs Findings) FullAmong(nodes []kv.NodeID) (full []kv.NodeID) {
	for _, f := range fs {
		if f.Kind == DiskFull && slices.Contains(nodes, f.Node) {
			full = append(full, f.Node)
		}
	}
	return full
}
