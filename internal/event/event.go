// Package event marks the log messages that `miruvor events` lists. It is pure, and anyone may
// call it:
//
//	log.Info("backup made", event.Backup, "name", name)
//
// A running node records such a message at any --log-level, and never blocks for it. The other
// attributes become the event's details, which only root sees. The message must be constant, and
// no attribute may hold a value, a password or a token.
package event

import (
	"fmt"
	"log/slog"
)

// The keys of the marks.
const (
	KindKey    = "event"
	AboutKey   = "about"
	SubjectKey = "event_subject"
	// UserKey has the user who gave a command.
	UserKey = "user"
	// StateKey has the new state of a subject, if one message reports all of them.
	StateKey = "state"
)

// The messages with which a node's run begins and ends. That of a failure begins with Stops.
const (
	Started = "started"
	Stops   = "stops"
)

// The kinds of events. Each makes an event of the message that has it.
var (
	Alarm     = slog.String(KindKey, "alarm")
	Backup    = slog.String(KindKey, "backup")
	Command   = slog.String(KindKey, "command")
	Election  = slog.String(KindKey, "election")
	Finding   = slog.String(KindKey, "finding")
	Merge     = slog.String(KindKey, "merge")
	Move      = slog.String(KindKey, "move")
	Node      = slog.String(KindKey, "node")
	Promotion = slog.String(KindKey, "promotion")
	Repair    = slog.String(KindKey, "repair")
	Split     = slog.String(KindKey, "split")
)

// Kinds returns the names of all kinds, sorted.
func Kinds() (names []string) {
	for _, kind := range []slog.Attr{
		Alarm, Backup, Command, Election, Finding, Merge, Move, Node, Promotion, Repair, Split,
	} {
		names = append(names, kind.Value.String())
	}
	return names
}

// About names the node that an event is about, if that is not the one that records it.
func About[ID ~uint32 | ~uint64](node ID) slog.Attr { return slog.Uint64(AboutKey, uint64(node)) }

// Subject identifies something that several nodes report, or one node again after a restart.
// Successive events with the same kind, subject, shard, tenant, message and state are listed once.
func Subject(parts ...any) slog.Attr { return slog.String(SubjectKey, fmt.Sprintln(parts...)) }
