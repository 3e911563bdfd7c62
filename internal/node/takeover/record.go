package takeover

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// answer is what a member tells the others.
type answer struct {
	lifecycle.EtcdAnswer
	// Token makes the ID of the new cluster unique. Checksum and Bytes describe the snapshot.
	Token    string `json:"token,omitempty"`
	Checksum string `json:"checksum,omitempty"`
	Bytes    int64  `json:"bytes,omitempty"`
	// SecretHash comes with State. See tailQuestion.
	SecretHash string `json:"secret_hash,omitempty"`
}

// record is the content of recordFile. The zero record is that of no takeover.
type record struct {
	answer
	Self lifecycle.EtcdID `json:"self"`
	// Own is the position of the etcd files that are kept.
	Own lifecycle.EtcdPosition `json:"own"`
}

func (r *record) self() (m lifecycle.EtcdMember) {
	if r.Takeover != nil {
		m, _ = r.Takeover.Member(r.Self)
	}
	return m
}

// applyTo replaces the members of the settings, which may be years old, by etcd's voters. A learner
// is listed too in its own settings.
func (r *record) applyTo(c *node.Config) {
	cl := &c.Cluster
	cl.Members, cl.Join, cl.MayFound, cl.MustExist = nil, nil, false, false
	for _, m := range r.Takeover.Members {
		if m.ID == r.Self {
			c.AdvertisePeer = m.Peer
		}
		if !m.Learner {
			cl.Members = append(cl.Members, node.Member{Name: m.Name, Peer: m.Peer})
		} else if m.ID == r.Self {
			cl.Members = append(cl.Members, node.Member{Name: c.Name, Peer: m.Peer})
		}
	}
	if cl.Everywhere { // so that any quorum can found the shards
		cl.Replicas = max(cl.Replicas, len(cl.Members))
	}
}

func (d directory) readRecord() (r record, err error) {
	path := d.join(datadir.TakeoverDir, recordFile)
	if !d.has(datadir.TakeoverDir, recordFile) {
		return r, nil
	}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return r, fmt.Errorf("data: %s: %w", path, err)
	}
	return r, nil
}

// writeRecord replaces the record in a part of the directory.
func (d directory) writeRecord(part string, r *record) error {
	path := d.join(part, recordFile)
	encode := func(file *os.File) error { return json.NewEncoder(file).Encode(r) }
	if err := writeFile(path+".new", encode); err != nil {
		return err
	}
	return d.rename(path+".new", path)
}
