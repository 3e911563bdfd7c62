package takeover

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
)

func grant(lease int64) *request {
	return &request{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: 9000}}
}

func addRole(name string) *request {
	return &request{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}}
}

// electAt returns a member's step, once all have read their files and told their hashes.
func electAt(t *testing.T, self *node.Config, all []*node.Config) (step lifecycle.ElectionStep) {
	members := map[string]*ownData{}
	for _, c := range all {
		s := &start{cfg: c, dir: directory{path: c.Dir}}
		from, err := s.openEtcd()
		must(t, err)
		own := &ownData{Dir: from}
		own.examine(s.dir)
		must(t, errors.Join(own.err, from.Close()))
		members[c.AdvertisePeer] = own
	}
	for range 2 {
		answers := map[string]lifecycle.EtcdAnswer{}
		for address, m := range members {
			answers[address] = lifecycle.EtcdAnswer{State: m.state(step.Spans)}
		}
		e := lifecycle.Election{Own: *answers[self.AdvertisePeer].State}
		step = e.Next(0, answers)
	}
	return step
}

// The newest member has another entry, which stands for damage. The oldest lacks a compaction.
func TestTheMajorityOutvotesTheNewest(t *testing.T) {
	t.Parallel()
	for what, test := range map[string]struct{ sound, damaged, later *request }{
		"keys":   {put("k", "1000"), put("k", "9000"), grant(1)},
		"leases": {grant(1), grant(2), addRole("r")},
		"users":  {addRole("r"), addRole("s"), grant(1)},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			var configs []*node.Config
			var log []proto.Message
			for id := uint64(1); id <= 3; id++ {
				c := newConfig(t, fmt.Sprint("m", id))
				c.AdvertisePeer = c.Name + ":2380"
				configs, log = append(configs, c), append(log, add(id, c, false))
			}
			log = append(log, put("a", "1"), put("gone", "1"),
				&request{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("gone")}}, put("a", "2"))
			changed := len(log)
			log = append(log, test.sound)
			writeEtcd(t, configs[0].Dir, 1, log...)
			log = append(log, &request{Compaction: &pb.CompactionRequest{Revision: 5}}, test.later)
			writeEtcd(t, configs[1].Dir, 2, log...)
			log[changed] = test.damaged
			writeEtcd(t, configs[2].Dir, 3, log...)

			step := electAt(t, configs[1], configs)
			if step.Takeover == nil {
				t.Fatalf("it waits for %s", step.Waiting)
			}
			if got := step.Takeover.Findings; len(got) != 1 || !strings.Contains(got[0], what) {
				t.Errorf("the findings are %q", got)
			}
		})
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
