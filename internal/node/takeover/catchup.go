package takeover

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// tailQuestion asks for the entries after an index, of the log that ends at a position.
//
// Entries have keys and passwords, and a caller's certificate may be a client's. So, as in etcd,
// they go only to whoever listens at a member's address. Each process answers there with the hash
// of a secret, and asks with the secret itself.
type tailQuestion struct {
	After  uint64                 `json:"after"`
	End    lifecycle.EtcdPosition `json:"end"`
	Member lifecycle.EtcdID       `json:"member"`
	Secret string                 `json:"secret"`
}

// tailAnswer has some of the entries, or says why the log lacks them.
type tailAnswer struct {
	Entries [][]byte `json:"entries,omitempty"`
	Missing string   `json:"missing,omitempty"`
}

func hashSecret(secret string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(secret))) }

// admit lets the process that has answered at a member's address ask for entries.
func (o *ownData) admit(a answer) {
	if a.State != nil && a.State.Cluster == o.State.Cluster {
		o.admitted.Store(a.State.Self.ID, a.SecretHash)
	}
}

func (o *ownData) answerTail(q *tailQuestion) ([]byte, error) {
	switch known, _ := o.admitted.Load(q.Member); {
	case known != hashSecret(q.Secret):
		return nil, errors.New("it has not reached this member yet")
	case q.End != o.State.Self.Position:
		return nil, errors.New("its log has changed")
	}
	entries, err := o.Tail(q.After, chunkBytes)
	if err != nil {
		return json.Marshal(tailAnswer{Missing: err.Error()})
	}
	return json.Marshal(tailAnswer{Entries: entries})
}

// catchUp examines the own database anew, with the log of a member. It returns an error if that
// member does not answer.
func (r *rounds) catchUp(ctx context.Context, with lifecycle.EtcdMember) error {
	tail, err := r.fetchTail(ctx, with)
	if errors.Is(err, errFetch) {
		return err
	}
	if err == nil {
		err = r.own.CatchUp(with.Position, tail)
	}
	if err != nil {
		r.cfg.Logger.Warn("can't catch up with the newest log of etcd", "of", with.String(),
			"error", err)
		r.own.miss(with.Position)
		return nil
	}
	r.examine()
	return nil
}

// fetchTail returns the argument of etcddir.Dir.CatchUp.
func (r *rounds) fetchTail(ctx context.Context, of lifecycle.EtcdMember) (tail [][]byte, _ error) {
	q := &tailQuestion{r.own.Committed(), of.Position, r.own.State.Self.ID, r.own.secret}
	for q.After < q.End.Index {
		entries, err := r.nextEntries(ctx, of, q)
		if err != nil {
			return nil, err
		}
		tail, q.After = append(tail, entries...), q.After+uint64(len(entries))
	}
	return tail, nil
}

func (r *rounds) nextEntries(
	ctx context.Context, of lifecycle.EtcdMember, q *tailQuestion,
) ([][]byte, error) {
	if of.Position == r.own.State.Self.Position { // a newer member has come and gone
		return r.own.Tail(q.After, chunkBytes)
	}
	var a tailAnswer
	switch data, err := r.askForChunk(ctx, of.Peer, question{Tail: q}); {
	case err != nil:
		return nil, err
	case json.Unmarshal(data, &a) == nil && len(a.Entries) > 0:
		return a.Entries, nil
	case a.Missing != "":
		return nil, errors.New(a.Missing)
	}
	return nil, fmt.Errorf("%w from %s: it has decided meanwhile", errFetch, of.Peer)
}
