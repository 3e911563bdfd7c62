package machines

import (
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// store runs the one worker of a process. Its disk syncs at once: package sim has the faults there.
type store struct {
	*process
	worker *worker.Worker
	log    *raftlog.Log
	// waiting has the callers by the IDs of their requests.
	waiting map[uint64]func(worker.Reply)
	lastID  uint64
}

const requestTimeout = 2 * time.Second

func (p *process) openStore() {
	id := p.life.Member().Identity()
	p.sayf("%v is %v in the founding %v, role %d", p.machine, id.Node, id.Founding.ID(), id.Role)
	log, err := raftlog.Open(raftlog.Options{
		FS: p.disk.files, Dir: "log", SegmentBytes: 64 << 10, CacheBytes: 32 << 10, Salt: 1,
		Logger: discard,
	})
	p.must(err)
	w, err := worker.Open(worker.Config{
		Slot: worker.Slot{Count: 1}, Node: id.Node, Incarnation: id.ReplicaIncarnation(),
		Engine: p.disk.engine, Log: log, Map: p.shards, Timing: replica.DefaultTiming(),
		Bounds: replica.DefaultBounds(), Restarted: p.restarted, Logger: discard,
		Claims: &worker.Claims{},
	}, p.clock())
	p.must(err)
	w.Replicas().SetFounders(p.shards.System.Nodes, id.FoundingLevel())
	w.Replicas().Campaign()
	p.store = &store{process: p, worker: w, log: log, waiting: map[uint64]func(worker.Reply){}}
	p.store.tellPeers()
	p.store.tick()
}

func (s *store) tellPeers() {
	s.worker.Replicas().SetMember(s.life.Member().Identity(), s.life.Member().Peers())
}

func (s *store) tick() {
	s.later(50*time.Millisecond, s.tick)
	s.worker.Tick(s.clock())
	s.pass()
}

// submit calls done with the reply to a request, unless the process ends before.
func (s *store) submit(req worker.Request, done func(worker.Reply)) {
	s.lastID++
	req.ID, req.Deadline = s.lastID, s.clock()+wire.Instant(requestTimeout)
	s.waiting[req.ID] = done
	s.worker.Submit(s.clock(), req)
	s.pass()
}

func (s *store) pass() {
	eff, more := s.worker.Process(s.clock())
	for _, save := range eff.Saves {
		if save.Install != nil {
			s.must(save.Install.Commit())
		}
		s.must(s.log.Append([]raftlog.Record{save.Record}))
		s.post(func() { s.worker.Saved(s.clock(), save.Replica) })
	}
	if len(eff.Saves) > 0 || eff.WriteLog {
		s.must(errors.Join(s.log.Append(nil), s.log.Sync()))
	}
	for _, send := range eff.Sends {
		if !s.send(send.To, send.Message) {
			s.post(func() { s.worker.Lost(s.clock(), &send.Message) })
		}
	}
	for _, stream := range eff.Streams {
		s.post(func() { s.worker.Snapshots().Sent(&stream.Header, s.sendSnapshot(&stream)) })
	}
	for _, reply := range eff.Replies {
		s.post(func() {
			s.learn(reply.Map)
			s.waiting[reply.ID](reply)
			delete(s.waiting, reply.ID)
		})
	}
	if next := eff.Map; more || next != nil {
		s.post(func() { s.learn(next) })
	}
}

// post gives the worker an input in a moment, and makes a pass.
func (s *store) post(input func()) {
	s.later(time.Millisecond, func() {
		input()
		s.pass()
	})
}

// sendSnapshot copies a shard to another node, and reports whether that has taken it.
func (s *store) sendSnapshot(stream *replica.Stream) bool {
	defer func() { s.must(stream.View.Close()) }()
	l, head := s.link(stream.To), &stream.Header
	if !s.isUp(l) || !l.to.serves() {
		return false
	}
	to := l.to.store
	defer to.pass()
	if to.worker.Snapshots().Offer(s.clock(), head) != nil {
		return false
	}
	in, spans, err := worker.NewIngest(to.disk.engine, head)
	s.must(err)
	for _, span := range keyspace.Spans(head.Shard, stream.Range) {
		it, err := stream.View.NewIter(span.Start, span.End)
		s.must(err)
		for ok := it.First(); ok; ok = it.Next() {
			s.must(in.Add(it.Key(), it.Value()))
		}
		s.must(errors.Join(it.Error(), it.Close()))
	}
	s.must(in.Finish())
	return to.worker.Snapshots().Restore(s.clock(), head, spans, in) == nil
}
