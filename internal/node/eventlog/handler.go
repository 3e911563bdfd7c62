package eventlog

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// queuedMax bounds the queued messages with the same text. Further ones are dropped.
	queuedMax = 2 * kindMax
	// detailBytesMax bounds each detail of an event.
	detailBytesMax = 512
)

// message is a log message that waits for its number, its time and the names of its nodes.
type message struct {
	record
	at    time.Time
	about kv.NodeID
}

// queue has its own lock, so that a worker which logs never waits for a reader of events.
type queue struct {
	mu       sync.Mutex
	messages []message
	counts   map[string]int
}

func (q *queue) add(m message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.counts == nil {
		q.counts = map[string]int{}
	}
	if q.counts[m.Message]++; q.counts[m.Message] <= queuedMax {
		q.messages = append(q.messages, m)
	}
}

func (q *queue) take() (all []message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	all, q.messages, q.counts = q.messages, nil, nil
	return all
}

// Handler returns a handler that records the messages with a mark of package event. It passes all
// messages on to next, except commands: those belong in the audit log.
func (l *Log) Handler(next slog.Handler) slog.Handler { return &handler{log: l, next: next} }

type handler struct {
	log   *Log
	next  slog.Handler
	attrs []slog.Attr
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	plain, kind := slog.NewRecord(r.Time, r.Level, r.Message, r.PC), ""
	for a := range r.Attrs {
		if a.Key == event.KindKey {
			kind = a.Value.String()
		} else if a.Key != event.SubjectKey {
			plain.AddAttrs(a)
		}
	}
	if kind != "" {
		h.log.queue.add(parse(&r, h.attrs))
		h.log.recorded.WithLabelValues(kind).Inc()
		signal(h.log.unsaved)
		signal(h.log.unshared)
	}
	if kind == event.Command.Value.String() || !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, plain)
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.log, h.next.WithAttrs(attrs), slices.Concat(h.attrs, attrs)}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.log, h.next.WithGroup(name), h.attrs}
}

func parse(r *slog.Record, inherited []slog.Attr) message {
	m := message{at: time.Now()}
	m.Message, m.Warning, m.Details = r.Message, r.Level >= slog.LevelWarn, map[string]string{}
	for _, a := range slices.AppendSeq(slices.Clone(inherited), r.Attrs) {
		switch text := textOf(a.Value); a.Key {
		case event.KindKey:
			m.Kind = text
		case event.SubjectKey:
			m.Subject = text
		case event.UserKey:
			m.User = text
		case event.AboutKey:
			id, _ := strconv.ParseUint(text, 10, 64) // else it is about this node
			m.about = kv.NodeID(id)
		case "worker", "replica": // of no use to an operator
		default:
			if text != "" {
				m.Details[a.Key] = text
			}
		}
	}
	return m
}

// textOf returns a value as short and valid UTF-8.
func textOf(v slog.Value) (text string) {
	switch value := v.Resolve().Any().(type) {
	case []byte:
		text = string(value)
	case kv.ShardID:
		text = strconv.FormatUint(uint64(value), 10) // as commands take it
	default:
		text = v.Resolve().String()
	}
	if !utf8.ValidString(text) {
		text = strconv.Quote(text)
	}
	if len(text) > detailBytesMax {
		text = strings.ToValidUTF8(text[:detailBytesMax], "") + "…"
	}
	return text
}
