package takeover

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func grant(lease, ttl int64) *request {
	return &request{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: ttl}}
}

func addRole(name string) *request {
	return &request{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}}
}

// addUser repeats one character for each part of the bcrypt hash.
func addUser(salt, digest string) *request {
	hash := "$2a$04$" + strings.Repeat(salt, 22) + strings.Repeat(digest, 31)
	return &request{AuthUserAdd: &pb.AuthUserAddRequest{
		Name: "u", HashedPassword: base64.StdEncoding.EncodeToString([]byte(hash)),
	}}
}

// openRounds returns a member that has read its files.
func openRounds(t *testing.T, c *node.Config) *rounds {
	s := &start{cfg: c, dir: directory{path: c.Dir}}
	from, err := s.openEtcd()
	must(t, err)
	t.Cleanup(func() { must(t, from.Close()) })
	r := &rounds{start: s, own: newOwnData(from)}
	r.examine()
	return r
}

// setDatabase gives a member the database that results from some entries. It has no index.
func setDatabase(t *testing.T, c *node.Config, log ...proto.Message) {
	other := newConfig(t, "other")
	writeEtcd(t, other.Dir, 1, log...)
	must(t, os.Rename(openRounds(t, other).dir.staged(snapshotFile),
		etcddir.DatabaseIn(c.Dir+"/member")))
}

// electAmong runs rounds, in which no time passes, until one member is the source or refuses.
func electAmong(t *testing.T, configs []*node.Config) (outcome string) {
	var members []*rounds
	for _, c := range configs {
		r := openRounds(t, c)
		listener, err := r.listen(r.own)
		must(t, err)
		defer func() { must(t, listener.Close()); must(t, c.Listener.Close()) }()
		members = append(members, r)
	}
	for ctx := patient(t); ctx.Err() == nil; {
		for _, r := range members {
			r.began = time.Now()
			r.next(ctx)
		}
		for _, r := range members {
			switch step := r.step; {
			case step.CatchUp != nil:
				_ = r.catchUp(ctx, *step.CatchUp) // the next round repeats it
			case step.Takeover != nil:
				return fmt.Sprintf("%s is the source: %v", r.cfg.Name, step.Takeover.Findings)
			case strings.HasPrefix(step.Waiting, "an operator"):
				return step.Waiting
			}
		}
	}
	return "no decision"
}

// The last member has another database. Only its log has changes of each kind, and a compaction
// beyond the others' revision.
func TestMembersThatLagCheckTheNewest(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for name, test := range map[string]struct {
		members      uint64
		others, last *request
		want         string
	}{
		"sound":        {2, put("k", "1000"), put("k", "1000"), "m2 is the source: []"},
		"a value":      {2, put("k", "1000"), put("k", "9000"), "different keys"},
		"outvoted":     {3, put("k", "1000"), put("k", "9000"), "m2 is the source: [m3"},
		"a lease":      {2, grant(1, 9000), grant(2, 9000), "different leases"},
		"a short TTL":  {2, grant(1, 15), grant(1, 14), "different leases"},
		"a raised TTL": {2, grant(1, 2), grant(1, 6), "m2 is the source: []"},
		"a role":       {2, addRole("r"), addRole("s"), "different users"},
		"a digest":     {2, addUser("s", "d"), addUser("s", "x"), "different passwords"},
		"a salt":       {2, addUser("s", "d"), addUser("x", "d"), "different passwords"},
		"no hash":      {2, addUser("s", "d"), addUser("x", "\x00"), "different users"},
		"etcd 3.4":     {2, addUser("s", "d"), addUser("x", "y"), "m2 is the source"},
	} {
		t.Run(name, func(t *testing.T) {
			var configs []*node.Config
			var log []proto.Message
			for id := uint64(1); id <= test.members; id++ {
				c := withPort(t, newConfig(t, fmt.Sprint("m", id)))
				c.Timers = timing.New(timing.Settings{Election: 4 * time.Second})
				configs, log = append(configs, c), append(log, add(id, c, false))
			}
			for i, c := range configs {
				stored := test.others
				if i == len(configs)-1 {
					stored = test.last
					log = append(log, put("a", "1"), put("a", "2"), grant(9, 60), addRole("late"),
						&request{Compaction: &pb.CompactionRequest{Revision: 3}})
				}
				writeEtcd(t, c.Dir, uint64(i+1), log...)
				setDatabase(t, c, stored)
			}
			if got := electAmong(t, configs); !strings.Contains(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestAdviceNamesAMemberThatJoinedLater(t *testing.T) {
	t.Parallel()
	old, lost, added := withPort(t, newConfig(t, "m1")), newConfig(t, "m2"), newConfig(t, "m3")
	log := []proto.Message{add(1, old, false), add(2, lost, false), add(3, added, false)}
	writeEtcd(t, old.Dir, 1, log[:2]...)
	writeEtcd(t, added.Dir, 3, log...)
	lagging, newest := openRounds(t, old), openRounds(t, added)
	listener, err := lagging.listen(lagging.own)
	must(t, err)
	defer func() { must(t, listener.Close()); must(t, old.Listener.Close()) }()
	newest.step.Ask = []string{old.AdvertisePeer}
	newest.next(patient(t))
	if got := lagging.next(patient(t)).Waiting; !strings.Contains(got, "newest is m3") {
		t.Errorf("m1 waits for %s", got)
	}
}

func TestAlarmsOfASingleMember(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		kind   pb.AlarmType
		member uint64
		forced bool
		want   string
	}{
		{pb.AlarmType_NOSPACE, 1, false, "<nil>"},
		{pb.AlarmType_CORRUPT, 2, false, "alarm CORRUPT for member 2"},
		{pb.AlarmType_CORRUPT, 2, true, "<nil>"},
		{pb.AlarmType_CORRUPT, kv.FenceMagic << 48, true, "was fenced"},
	} {
		c := newConfig(t, "m1")
		writeEtcd(t, c.Dir, 1, add(1, c, false), &request{Alarm: &pb.AlarmRequest{
			Action: pb.AlarmRequest_ACTIVATE, MemberID: test.member, Alarm: test.kind,
		}})
		err := Options{ForceNewCluster: test.forced}.Prepare(patient(t), c)
		isTaken := directory{path: c.Dir}.has("proxy")
		if !strings.Contains(fmt.Sprint(err), test.want) || isTaken != (err == nil) {
			t.Errorf("%+v: got %v, taken over: %v", test, err, isTaken)
		}
	}
}
