package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// jobProgressInterval is the time between two lines of progress.
const jobProgressInterval = 250 * time.Millisecond

// jobReport is the result of a job.
type jobReport interface{ CurrentRevision() kv.Revision }

// runJob answers a request that has no timeout. It ends when the client leaves or the server
// drains. A client that accepts NDJSON gets the progress first.
func (a *api) runJob(
	w http.ResponseWriter, r *http.Request,
	job func(context.Context, *inspect.Progress) (jobReport, error),
) error {
	if a.inspector == nil {
		return noRoute(w, r)
	}
	ctx, end, err := a.beginJob(r)
	if err != nil {
		return err
	}
	defer end()
	ctx, cancel := context.WithCancel(ctx)
	out := &jobStream{w: w, stream: stream{rc: http.NewResponseController(w)}}
	var progress inspect.Progress
	var reporting sync.WaitGroup
	stop := func() { cancel(); reporting.Wait() }
	defer stop() // also if the job panics
	streamed := wantsNDJSON(r.Header, kvjson.JSONType)
	if streamed {
		setRevision(w.Header(), a.lastSeen(r))
		reporting.Go(func() { out.sendProgress(ctx, &progress) })
	}
	report, err := job(ctx, &progress)
	stop()
	if err != nil {
		if a.draining.Err() != nil {
			err = kv.ErrStopped
		}
		if out.begun {
			out.end(w, r, err)
		}
		return err
	}
	if a.recordRevision(w, r, report.CurrentRevision()); !streamed {
		return answerLine(w, r, http.StatusOK, report)
	}
	out.sendLine(kvjson.JobLine{Result: report})
	return nil
}

// beginJob counts a job until end is called. Its context ends when the server drains.
func (a *api) beginJob(r *http.Request) (_ context.Context, end func(), _ error) {
	held, err := a.ledger.Take(r.Context(), admission.Jobs, 1)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; du, history, undo and backups are jobs", err)
	}
	ctx, cancel := context.WithCancel(r.Context())
	forget := context.AfterFunc(a.draining, cancel)
	return ctx, func() { forget(); cancel(); held.Release() }, nil
}

// jobStream sends the header with its first line, so that an early error has its own status code.
type jobStream struct {
	stream
	w     http.ResponseWriter
	begun bool
}

func (s *jobStream) sendProgress(ctx context.Context, p *inspect.Progress) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(jobProgressInterval):
			now := kvjson.JobProgress{Done: p.Done.Load(), Total: p.Total.Load()}
			s.sendLine(kvjson.JobLine{Progress: &now})
		}
	}
}

func (s *jobStream) sendLine(line kvjson.JobLine) {
	if !s.begun {
		s.begun = true
		beginNDJSON(s.w)
	}
	data, err := json.Marshal(line)
	if err != nil {
		panic(err) // a report always has a JSON form
	}
	s.buf = append(data, '\n')
	s.write(s.w) // if the client is gone, the request's context ends
}
