package move

import (
	"fmt"
	"hash/crc32"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// takeOverCorrupt takes over a source whose newest member is corrupt, beside its follower. After
// a promotion, no takeover may succeed. Package machines has the faults amid a takeover.
func (w *world) takeOverCorrupt(c *cluster) {
	sound, corrupt := w.primary, w.found("corrupt", 1, nil)
	corrupt.putAll([]byte("bad"))
	alarm := kv.Alarm{Node: kv.NodeID(1 + w.rng.IntN(3)), Kind: kv.AlarmCorrupt}
	if electSource([]kv.Alarm{alarm}, sound, sound, corrupt) != sound {
		w.failf("the takeover has not chosen the majority's data")
	}
	c.insist(follow.Request{})
	var fences []kv.Alarm
	sound.eventually("the fence", func(p *process) (err error) {
		fences, err = p.front().Alarms(w.ctx)
		return err
	})
	if electSource(fences, c, c, c) != nil { // c has the same keys, and serves them
		w.failf("a fenced source is taken over")
	}
}

// electSource runs the real election among members with the keys of some clusters. The last counts
// as the newest. It returns nil if they refuse.
func electSource(alarms []kv.Alarm, keysOf ...*cluster) *cluster {
	members, answers := make([]lifecycle.EtcdMember, len(keysOf)), map[string]lifecycle.EtcdAnswer{}
	for i, c := range keysOf {
		name, hash := fmt.Sprint("m", i+1), crc32.ChecksumIEEE(fmt.Append(nil, c.readAll()))
		members[i] = lifecycle.EtcdMember{ID: lifecycle.EtcdID(i + 1), Name: name, Peer: name}
		answers[name] = lifecycle.EtcdAnswer{State: &lifecycle.EtcdState{
			Self: members[i], Members: members,
			Data: &lifecycle.EtcdData{Keys: uint64(hash), Alarms: alarms},
		}}
	}
	for i, m := range members {
		e := lifecycle.Election{Own: *answers[m.Peer].State}
		if e.Next(0, answers).Takeover != nil {
			return keysOf[i]
		}
	}
	return nil
}
