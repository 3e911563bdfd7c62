package raftlog

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// waitingBytesMax limits the queue of a Writer.
const waitingBytesMax = 128 << 20

// unmarkedMax is how many syncs a busy writer may do between watermark updates.
const unmarkedMax = 16

// jobOverheadBytes is the queue's overhead per job.
const jobOverheadBytes = 256

// Job is a request to persist records. Jobs complete in the order of submission.
type Job struct {
	Records []Record
	// Before, if set, runs after all earlier jobs are done and before the records are
	// appended. Its error is as fatal as a write error.
	Before func() error
	// Done, if set, is called on the Writer's goroutine once the records
	// are as durable as the log's Sync makes them. It must not block or
	// submit.
	Done func()
}

func (j Job) bytes() int64 {
	n := int64(jobOverheadBytes)
	for i := range j.Records {
		n += cachedBytes(j.Records[i].Entries)
	}
	return n
}

// Writer does group commit: its goroutine takes all queued jobs, appends their records,
// and syncs once. It must be the log's only appender.
type Writer struct {
	log    *Log
	logger *slog.Logger
	fatal  func(error)
	// records is a scratch buffer. unmarked counts the syncs since the last watermark update.
	records  []Record
	unmarked int
	disk     stopwatch
	// waitingMax is waitingBytesMax, except in tests.
	waitingMax int64

	mu         sync.Mutex
	notEmpty   sync.Cond
	notFull    sync.Cond
	queue      []Job
	waiting    int64 // bytes queued or being saved
	syncs      syncTimes
	smallSyncs syncTimes
	closed     bool
	failed     bool
	stopped    sync.WaitGroup
}

// NewWriter starts a writer of l. From then on nobody else may append to l. After a
// failed write or sync it calls fatal, once and on its goroutine: it acknowledges
// nothing from then on, and the process should stop. fatal must not call Close.
func NewWriter(l *Log, logger *slog.Logger, fatal func(error)) *Writer {
	w := &Writer{log: l, logger: logger, fatal: fatal, waitingMax: waitingBytesMax}
	w.disk.made = time.Now()
	w.notEmpty.L, w.notFull.L = &w.mu, &w.mu
	w.stopped.Go(w.run)
	return w
}

// Submit queues a job. It blocks while more than 128 MiB are queued, which callers should
// avoid by watching Waiting. It returns kv.ErrStopped after Close or a failure; the job
// is then dropped.
func (w *Writer) Submit(job Job) error {
	size := job.bytes()
	w.mu.Lock()
	defer w.mu.Unlock()
	for !w.closed && !w.failed && w.waiting > 0 && w.waiting+size > w.waitingMax {
		w.notFull.Wait()
	}
	if w.closed || w.failed {
		return kv.ErrStopped
	}
	w.queue = append(w.queue, job)
	w.waiting += size
	w.notEmpty.Signal()
	return nil
}

// Waiting returns the bytes submitted but not yet saved. Callers use it for backpressure,
// before Submit would block.
func (w *Writer) Waiting() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.waiting
}

// Close finishes the queued jobs and stops the goroutine. The log stays open.
func (w *Writer) Close() {
	w.mu.Lock()
	w.closed = true
	w.notEmpty.Signal()
	w.notFull.Broadcast()
	w.mu.Unlock()
	w.stopped.Wait()
}

func (w *Writer) run() {
	var jobs []Job
	for {
		if jobs = w.take(jobs); len(jobs) == 0 {
			return
		}
		if err := w.work(jobs); err != nil {
			w.fail(err)
			return
		}
		w.done(jobs)
		clear(jobs)
	}
}

// take waits for jobs and dequeues them all. It returns none once the writer is closed
// and drained. last is reused for the queue.
func (w *Writer) take(last []Job) []Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) == 0 && !w.closed {
		w.notEmpty.Wait()
	}
	jobs := w.queue
	w.queue = last[:0]
	return jobs
}

// done releases the queue space of finished jobs.
func (w *Writer) done(jobs []Job) {
	size := int64(0)
	for i := range jobs {
		size += jobs[i].bytes()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting -= size
	w.notFull.Broadcast()
}

// work saves jobs in groups, starting a new group at each Before.
func (w *Writer) work(jobs []Job) error {
	for len(jobs) > 0 {
		n := 1
		for n < len(jobs) && jobs[n].Before == nil {
			n++
		}
		if err := w.save(jobs[:n]); err != nil {
			return err
		}
		jobs = jobs[n:]
	}
	return nil
}

// save appends the jobs' records, syncs once, and calls each Done. Only the first job may
// have a Before.
func (w *Writer) save(jobs []Job) error {
	if before := jobs[0].Before; before != nil {
		if err := before(); err != nil {
			return err
		}
	}
	for i := range jobs {
		w.records = append(w.records, jobs[i].Records...)
	}
	var entryBytes int64
	for i := range w.records {
		entryBytes += cachedBytes(w.records[i].Entries)
	}
	w.disk.start()
	err := w.log.Append(w.records)
	clear(w.records)
	w.records = w.records[:0]
	if err == nil {
		err = w.log.syncData()
	}
	w.endSync(entryBytes)
	if err != nil {
		return err
	}
	for i := range jobs {
		if jobs[i].Done != nil {
			jobs[i].Done()
		}
	}
	if w.unmarked++; w.unmarked < unmarkedMax && !w.idle() {
		return nil // the next batch's header records the synced offset
	}
	w.unmarked = 0
	return w.log.mark()
}

func (w *Writer) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.queue) == 0
}

func (w *Writer) fail(err error) {
	w.mu.Lock()
	w.failed = true
	w.queue = nil
	w.notFull.Broadcast()
	w.mu.Unlock()
	if !errors.Is(err, kv.ErrStopped) {
		w.logger.Error("the raft log can't be written, the node stops", "error", err)
	}
	w.fatal(err)
}
