package member

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Founding is the identity of a cluster: the data directories that founded it. Their incarnations
// are random, so no two foundings are equal, whatever settings they share. The zero value is none.
// A Founding is immutable.
//
// Founders may found at the same moment, and count different directories. Each counts a majority,
// so they recognize each other (Matches) and keep the union (Merge).
type Founding struct {
	// Directories are sorted.
	Directories []Directory `json:"directories,omitempty"`
	// Time is a founder's wall clock, in Unix nanoseconds. It only orders the two sides of a fork.
	Time int64 `json:"time,omitempty,string"`
	// Founders is the number of founders. Their IDs are 1 to Founders.
	Founders int `json:"founders,omitempty"`
	// Token is a hash of the founders' token, 0 for none.
	Token uint64 `json:"token,omitempty,string"`
	// Restored is true if a restore or a recovery made the cluster from another one.
	Restored bool `json:"restored,omitempty"`
}

// Directory names a data directory.
type Directory struct {
	Node        kv.NodeID      `json:"node"`
	Incarnation kv.Incarnation `json:"incarnation,string"`
}

// directoriesMax is more than a cluster has founders, and few enough for a hello.
const directoriesMax = 96

// Exists reports whether f is a founding.
func (f Founding) Exists() bool { return len(f.Directories) > 0 }

// IsInferred reports whether 0.1.0 or 0.2.0 founded the cluster. That recorded no founding, so
// the directories are those that the nodes had met before their upgrade, and Founders is 0.
func (f Founding) IsInferred() bool { return f.Time == 0 }

// ID returns a short form of the identity, 0 for none.
func (f Founding) ID() kv.FoundingID {
	if !f.Exists() {
		return 0
	}
	return kv.FoundingID(f.Directories[0].Incarnation)
}

// With returns f with more directories.
func (f Founding) With(directories map[kv.NodeID]kv.Incarnation) Founding {
	var more []Directory
	for node, incarnation := range directories {
		more = append(more, Directory{node, incarnation})
	}
	return f.with(more)
}

func (f Founding) with(more []Directory) Founding {
	all := slices.Concat(f.Directories, more)
	slices.SortFunc(all, func(a, b Directory) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Incarnation, b.Incarnation))
	})
	all = slices.Compact(all)
	f.Directories = all[max(0, len(all)-directoriesMax):] // the oldest nodes have left
	return f
}

// Has reports whether a directory is one of f.
func (f Founding) Has(d Directory) bool { return slices.Contains(f.Directories, d) }

// HasOther reports whether f has another directory of the same node.
func (f Founding) HasOther(d Directory) bool {
	return slices.ContainsFunc(f.Directories, func(other Directory) bool {
		return other.Node == d.Node && other != d
	})
}

// Matches reports whether f and other are the same founding. One shared directory proves that only
// if it has run in the cluster: one that stayed empty can be counted by two foundings.
func (f Founding) Matches(other Founding) bool {
	shared, conflicts := 0, 0
	for _, d := range f.Directories {
		if other.Has(d) {
			shared++
		} else if other.HasOther(d) {
			conflicts++
		}
	}
	if f.IsInferred() || other.IsInferred() {
		return shared > 0
	}
	return shared > conflicts &&
		(conflicts == 0 || !f.hasQuorumWithout(other) && !other.hasQuorumWithout(f))
}

// hasQuorumWithout reports whether f may have served while all directories of other stayed empty.
func (f Founding) hasQuorumWithout(other Founding) bool {
	nodes := map[kv.NodeID]bool{}
	for _, d := range f.Directories {
		nodes[d.Node] = true
	}
	for _, d := range other.Directories {
		if f.Has(d) {
			delete(nodes, d.Node)
		}
	}
	return 2*len(nodes) > f.Founders
}

// Merge returns the union of two records of one founding.
func (f Founding) Merge(other Founding) Founding {
	switch {
	case f.IsInferred() && !other.IsInferred():
		return other
	case !f.IsInferred() && other.IsInferred():
		return f
	}
	f.Time, f.Token = min(f.Time, other.Time), max(f.Token, other.Token)
	f.Restored = f.Restored || other.Restored
	return f.with(other.Directories)
}

// Encode returns f as a hello has it: a sequence of varints, "" for none.
func (f Founding) Encode() string {
	if !f.Exists() {
		return ""
	}
	restored := uint64(0)
	if f.Restored {
		restored = 1
	}
	numbers := []uint64{uint64(f.Time), uint64(f.Founders), f.Token, restored}
	for _, d := range f.Directories {
		numbers = append(numbers, uint64(d.Node), uint64(d.Incarnation))
	}
	var buf []byte
	for _, number := range numbers {
		buf = binary.AppendUvarint(buf, number)
	}
	return string(buf)
}

// DecodeFounding reads what Encode wrote, or returns kv.ErrCorrupt.
func DecodeFounding(encoded string) (Founding, error) {
	if encoded == "" {
		return Founding{}, nil
	}
	var numbers []uint64
	rest := []byte(encoded)
	for number, size := binary.Uvarint(rest); size > 0; number, size = binary.Uvarint(rest) {
		numbers, rest = append(numbers, number), rest[size:]
	}
	if len(rest) > 0 || len(numbers) < 6 || len(numbers)%2 != 0 || numbers[1] > directoriesMax {
		return Founding{}, fmt.Errorf("%w: founding", kv.ErrCorrupt)
	}
	var directories []Directory
	for pair := range slices.Chunk(numbers[4:], 2) {
		directories = append(directories, Directory{kv.NodeID(pair[0]), kv.Incarnation(pair[1])})
	}
	return Founding{
		Time: int64(numbers[0]), Founders: int(numbers[1]), Token: numbers[2],
		Restored: numbers[3] != 0,
	}.with(directories), nil
}
