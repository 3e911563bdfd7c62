package raftlog

import "github.com/miruvor/miruvor/internal/kv"

// firstNote is the lowest ID of the groups that hold notes, and no shard. A note is stored as the
// hard state of such a group, so a release that knows no notes deletes it as a leftover.
const firstNote kv.ShardID = 0xF000_0000

// Note says how many writes the log of a node has had, this node's or another's. A log keeps the
// last note of each node.
type Note struct {
	Node kv.NodeID
	// Log distinguishes the logs that the node has had. It is not 0.
	Log uint32
	// Early and Writes are the two parts of the count: see wire.LogCount.
	Early  uint32
	Writes uint64
}

// Noter adds notes to the writes of a log. The log never makes two calls at once.
type Noter interface {
	// Unsaved appends the notes that the next write must have, before its records if it has any.
	Unsaved(notes []Note, hasRecords bool) []Note
	// Synced tells that all notes so far are as durable as the records.
	Synced()
}

// SetNoter has a Noter take part in all later writes.
func (l *Log) SetNoter(n Noter) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.noter = n
}

// Notes returns the last note of each node.
func (l *Log) Notes() (notes []Note) {
	for _, g := range l.groupList() {
		if g.shard >= firstNote && !g.empty() {
			h := g.HardState()
			notes = append(notes, Note{
				Node: kv.NodeID(g.shard - firstNote),
				Log:  uint32(h.GetTerm()), Early: uint32(h.GetVote()), Writes: h.GetCommit(),
			})
		}
	}
	return notes
}

// RemoveNotes durably deletes all notes. The log must have no Noter.
func (l *Log) RemoveNotes() error {
	for _, note := range l.Notes() {
		if err := l.Remove(note.group()); err != nil {
			return err
		}
	}
	return nil
}

func (n Note) group() kv.ShardID { return firstNote | kv.ShardID(n.Node) }

// addNotes adds the Noter's unsaved notes to the batch. l.writeMu is held.
func (l *Log) addNotes(hasRecords bool) {
	l.notes = l.noter.Unsaved(l.notes[:0], hasRecords)
	for _, n := range l.notes {
		hard := hardState{term: uint64(n.Log), vote: uint64(n.Early), commit: n.Writes}
		l.batch.addHard(l.Group(n.group()), hard)
	}
}
