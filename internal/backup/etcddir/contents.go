package etcddir

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"os"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/kv"
)

// Contents has the hashes by which members compare their data, in 24 bytes for each version. They
// cover only what is equal on all sound members. It is safe for concurrent use.
type Contents struct {
	data     lifecycle.EtcdData
	versions []version
}

// version is current from one revision until just before another. A deletion never is.
type version struct {
	from, until kv.Revision
	hash        uint64
}

// leaseTTLFloor is the most to which a member raises a time to live, by its election timeout.
const leaseTTLFloor = 75

// Examine calls Export, and reads the result.
func (d *Dir) Examine(to *os.File) (*Contents, error) {
	if err := d.Export(to); err != nil {
		return nil, err
	}
	c := &Contents{}
	if err := c.read(to); err != nil {
		return nil, err
	}
	data, at := &c.data, d.State.Self.Position
	data.CommittedIndex, data.CommittedRevision = max(d.log.commit, d.db.index), d.db.revision
	if data.CommittedIndex == at.Index {
		data.CommittedRevision = data.Revision
	}
	data.Leases.Since = d.log.lastChange(at, changesLeases)
	data.Users.Since = d.log.lastChange(at, changesUsers)
	data.Passwords.Since = data.Users.Since
	return c, nil
}

// Data returns the description, with the hashes of some spans.
func (c *Contents) Data(spans []lifecycle.EtcdSpan) *lifecycle.EtcdData {
	data := c.data
	for _, span := range spans {
		var sum uint64
		for _, v := range c.versions {
			if v.from <= span.To && v.until > span.From {
				sum += v.hash
			}
		}
		// The difference of two bare sums would be the hash of a single value.
		data.Keys = append(data.Keys, lifecycle.EtcdKeys{EtcdSpan: span, Hash: hashf("%d", sum)})
	}
	return &data
}

func (c *Contents) read(file *os.File) error {
	latest := map[uint64]int{} // by the hash of a key
	sum, err := etcdfile.Read(file.Name(), file, etcdfile.Sink{
		Lease: func(l *kv.Lease) error {
			c.data.Leases.Hash += hashf("%d %d", l.ID, max(l.Granted, leaseTTLFloor))
			return nil
		},
		Version: func(v *etcdfile.Version) error {
			key := hash(v.Key)
			if i, ok := latest[key]; ok {
				c.versions[i].until = min(c.versions[i].until, v.ModRevision)
			}
			latest[key], c.versions = len(c.versions), append(c.versions, newVersion(key, v))
			return nil
		},
	})
	if err != nil {
		return err
	}
	c.data.Revision, c.data.Compacted = sum.Revision, sum.Compacted
	c.data.Users.Hash, c.data.Passwords.Hash = hashUsers(&sum.Tables)
	c.data.Alarms, err = readAlarms(file, sum.Bytes)
	return err
}

func newVersion(key uint64, v *etcdfile.Version) version {
	fields := make([]byte, 0, 6*8)
	for _, n := range [...]uint64{
		key, hash(v.Value),
		uint64(v.CreateRevision), uint64(v.ModRevision), uint64(v.Version), uint64(v.Lease),
	} {
		fields = binary.BigEndian.AppendUint64(fields, n)
	}
	if v.Deleted {
		return version{v.ModRevision, v.ModRevision, hash(fields)}
	}
	return version{v.ModRevision, math.MaxInt64, hash(fields)}
}

// hashUsers leaves the auth revision out: it grants nothing, and a repeated entry raises it.
func hashUsers(t *auth.Tables) (users, passwords uint64) {
	users = hashf("enabled %t", t.Enabled)
	for _, u := range t.Users {
		users += hashf("user %q %q", u.Name, u.Roles)
		passwords += hashf("%q %q", u.Name, u.PasswordHash)
	}
	grants := map[uint64]bool{} // etcd may list one twice
	for _, r := range t.Roles {
		users += hashf("role %q", r.Name)
		for _, p := range r.Permissions {
			grants[hashf("grant %q %q %q %d", r.Name, p.Key, p.RangeEnd, p.Access)] = true
		}
	}
	for grant := range grants {
		users += grant
	}
	return users, passwords
}

func readAlarms(file *os.File, size int64) (alarms []kv.Alarm, err error) {
	db, err := bolt.Open(file.Name(), file, size)
	if err != nil {
		return nil, err
	}
	kinds := map[etcdserverpb.AlarmType]kv.AlarmKind{
		etcdserverpb.AlarmType_NOSPACE: kv.AlarmNoSpace,
		etcdserverpb.AlarmType_CORRUPT: kv.AlarmCorrupt,
	}
	_, err = db.Each("alarm", func(key, _ []byte) error {
		var a etcdserverpb.AlarmMember
		if err := proto.Unmarshal(key, &a); err != nil {
			return fmt.Errorf("an alarm is damaged: %w", err)
		}
		if kind, ok := kinds[a.Alarm]; ok {
			alarms = append(alarms, kv.Alarm{Node: kv.NodeID(a.MemberID), Kind: kind})
		}
		return nil
	})
	return alarms, err
}

func changesLeases(r *etcdserverpb.InternalRaftRequest) bool {
	return r.LeaseGrant != nil || r.LeaseRevoke != nil
}

func changesUsers(r *etcdserverpb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil ||
		r.AuthUserAdd != nil || r.AuthUserDelete != nil || r.AuthUserChangePassword != nil ||
		r.AuthUserGrantRole != nil || r.AuthUserRevokeRole != nil ||
		r.AuthRoleAdd != nil || r.AuthRoleDelete != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

func hash(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}

func hashf(format string, args ...any) uint64 { return hash(fmt.Appendf(nil, format, args...)) }
