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
	"github.com/miruvor/miruvor/internal/lazy"
)

// version is current until just before a revision. A deletion never is.
type version struct {
	until kv.Revision
	hash  uint64
}

// highestTTLMin is the most to which a member raises a time to live, by its election timeout.
const highestTTLMin = 75

// Examine calls Export, and returns the hashes by which members compare their data. They cover only
// what is equal on all sound members. ttlMin is the member's least time to live, in seconds.
func (d *Dir) Examine(to *os.File, ttlMin int64) (*lifecycle.EtcdData, error) {
	if err := d.Export(to); err != nil {
		return nil, err
	}
	data := &lifecycle.EtcdData{At: d.end, Leases: lifecycle.EtcdLeases{TTLMin: ttlMin}}
	keys := history{latest: map[uint64]int{}}
	sum, err := etcdfile.Read(to.Name(), to, etcdfile.Sink{
		Lease: func(l *kv.Lease) error {
			data.Leases.Exact += hashf("%d %d", l.ID, max(l.Granted, ttlMin))
			data.Leases.Rough += hashf("%d %d", l.ID, max(l.Granted, highestTTLMin))
			return nil
		},
		Version: keys.add,
	})
	if err != nil {
		return nil, err
	}
	data.Compacted = sum.Compacted
	data.Keys = hashf("%d %d %d", sum.Compacted, sum.Revision, keys.sumFrom(sum.Compacted))
	data.Users, data.Passwords = hashUsers(&sum.Tables), hashPasswords(&sum.Tables)
	data.Alarms, err = readAlarms(to, sum.Bytes)
	return data, err
}

// history has the hashes of all versions.
type history struct {
	versions []version
	// latest has an index in versions for the hash of each key.
	latest map[uint64]int
}

func (h *history) add(v *etcdfile.Version) error {
	key := hash(v.Key)
	if i, ok := h.latest[key]; ok {
		h.versions[i].until = min(h.versions[i].until, v.ModRevision)
	}
	h.latest[key], h.versions = len(h.versions), append(h.versions, newVersion(key, v))
	return nil
}

// sumFrom leaves out what a compaction deletes, which each member does at its own pace.
func (h *history) sumFrom(compacted kv.Revision) (sum uint64) {
	for _, v := range h.versions {
		if v.until > compacted {
			sum += v.hash
		}
	}
	return sum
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
		return version{v.ModRevision, hash(fields)}
	}
	return version{math.MaxInt64, hash(fields)}
}

// hashUsers leaves the auth revision out: it grants nothing, and a repeated entry raises it.
func hashUsers(t *auth.Tables) uint64 {
	users := hashf("enabled %t", t.Enabled)
	for _, u := range t.Users {
		users += hashf("user %q %q %t", u.Name, u.Roles, bcryptForm().Match(u.PasswordHash))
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
	return users
}

// bcryptForm is all that the members of etcd 3.4 have in common in the hash of a password.
var bcryptForm = lazy.Regexp(`^\$2[a-z]?\$\d\d\$[./A-Za-z0-9]{53}$`)

// bcryptSaltEnd is the length of version, cost and salt, with which a bcrypt hash begins.
const bcryptSaltEnd = 29

func hashPasswords(t *auth.Tables) map[uint8]lifecycle.EtcdPasswords {
	groups := map[uint8]lifecycle.EtcdPasswords{}
	for _, u := range t.Users {
		group, cut := uint8(hash([]byte(u.Name))), min(bcryptSaltEnd, len(u.PasswordHash))
		sum := groups[group]
		sum.Salts += hashf("%q %q", u.Name, u.PasswordHash[:cut])
		sum.Digests += hashf("%q %q", u.Name, u.PasswordHash[cut:])
		groups[group] = sum
	}
	return groups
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

func hash(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}

func hashf(format string, args ...any) uint64 { return hash(fmt.Appendf(nil, format, args...)) }
