package follow

import (
	"context"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
)

// passwordsRead describes the last snapshot from which a node has taken passwords. A restored etcd
// can have others at the same auth revision, so they are trusted only within a session.
type passwordsRead struct {
	session      uint64
	revision     kv.Revision
	authRevision uint64
}

func (l link) notePasswords(of *etcdfile.Summary) {
	l.store.passwords.Store(&passwordsRead{l.record.Session, of.Revision, of.Tables.Revision})
}

func (l link) doubtsPasswords() bool {
	last := l.store.passwords.Load()
	return last == nil || last.session != l.record.Session
}

// hasRefused reports whether another snapshot would only be refused again.
func (l link) hasRefused(authRevision uint64) bool {
	last := l.store.refused.Load()
	return last != nil && last.session == l.record.Session && last.authRevision == authRevision
}

// carryPasswords spares the next session a snapshot. A source that still has a later write than
// the last snapshot has not lost the users of that.
func (s *session) carryPasswords(ctx context.Context, next uint64) {
	last := s.passwords.Load()
	if last == nil || last.session != s.link.record.Session || s.position <= last.revision {
		return
	}
	if own, err := s.readUsers(ctx); err == nil && own.Revision == last.authRevision {
		s.passwords.CompareAndSwap(last, &passwordsRead{next, last.revision, last.authRevision})
	}
}
