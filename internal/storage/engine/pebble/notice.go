package pebble

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// noticePause lies between two lines of the log that say the same.
const noticePause = time.Minute

// notices limits the engine's log messages. Pebble reports an error each time it meets
// it, maybe thousands of times a second. So each text is logged only once in a while,
// with the number of omitted repetitions.
type notices struct {
	log *slog.Logger

	mu   sync.Mutex
	said map[string]*notice
}

type notice struct {
	at      time.Time
	leftOut int
}

func newNotices(log *slog.Logger) *notices {
	return &notices{log: log, said: map[string]*notice{}}
}

// say logs a text, which is constant, with facts.
func (n *notices) say(level slog.Level, text string, facts ...any) {
	leftOut, due := n.due(text)
	if !due {
		return
	}
	if leftOut > 0 {
		facts = append(facts, "left_out", leftOut)
	}
	n.log.Log(context.Background(), level, text, facts...)
}

// due reports whether a text is to be logged now, and how often it was not.
func (n *notices) due(text string) (leftOut int, due bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	last := n.said[text]
	if last == nil {
		last = &notice{}
		n.said[text] = last
	} else if time.Since(last.at) < noticePause {
		last.leftOut++
		return 0, false
	}
	leftOut = last.leftOut
	*last = notice{at: time.Now()}
	return leftOut, true
}
