package etcdclient

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// etcd writes a log entry for each question about alarms, users or roles, and none for Status.
// This file answers the follower's polls from Status where it can.

// logStatus is the status of a member that has applied all that was committed at the call.
type logStatus struct {
	*pb.StatusResponse
	of *channel
}

// logStatus returns nil for a Miruvor, which logs no questions.
func (c *Client) logStatus(ctx context.Context) (*logStatus, error) {
	return call(ctx, c, quickRead,
		func(ctx context.Context, to *grpc.ClientConn) (*logStatus, error) {
			if !channelOf(ctx).isEtcd {
				return nil, nil
			}
			resp, err := askCurrent(ctx, to, func() (*pb.StatusResponse, error) {
				return pb.NewMaintenanceClient(to).Status(ctx, &pb.StatusRequest{})
			})
			return &logStatus{resp, channelOf(ctx)}, err
		})
}

// Alarms implements follow.Source.
func (c *Client) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	st, err := c.logStatus(ctx)
	if err != nil {
		return nil, err
	}
	c.early.Store(st != nil && isEarly(st.Version))
	if alarms, ok := st.alarms(); ok {
		return alarms, nil
	}
	return c.alarm(ctx, pb.AlarmRequest_GET, kv.Alarm{})
}

// MayForgetFence implements follow.Forgetful.
func (c *Client) MayForgetFence() bool { return c.early.Load() }

// alarms reports false if there is no status, or it has an error of an unknown form.
func (st *logStatus) alarms() (list []kv.Alarm, ok bool) {
	if st == nil {
		return nil, false
	}
	for _, text := range st.Errors {
		var a pb.AlarmMember
		if prototext.Unmarshal([]byte(text), &a) != nil {
			return nil, false
		}
		list = append(list, alarmOf(&a))
	}
	return list, true
}

// usersAnswer is what a source has said of its users. It is immutable once a channel has it.
type usersAnswer struct {
	// tables have users and roles only if they are listed.
	tables *auth.Tables
	listed bool
	// questions is how many log entries it has cost, at least.
	questions int64
	// surplus is a lower bound of the log's index less the revision, after the questions. Each
	// revision takes one entry, so only entries that write no keys raise it.
	surplus int64
}

// given returns the result of Users for known, or nil if that needs a list.
func (a *usersAnswer) given(known *auth.Tables) *auth.Tables {
	switch {
	case a.tables.Revision == known.Revision && a.tables.Enabled == known.Enabled:
		return known
	case a.listed:
		return a.tables
	}
	return nil
}

// Users implements follow.Source. It repeats an etcd's last answer if all later entries of the log
// have written keys.
func (c *Client) Users(ctx context.Context, known *auth.Tables) (*auth.Tables, error) {
	before, err := c.logStatus(ctx)
	if err != nil {
		return nil, err
	}
	if last := before.unchangedUsers(); last != nil && last.given(known) != nil {
		return last.given(known), nil
	}
	answer, err := c.askUsers(ctx, known)
	if err != nil {
		return nil, err
	}
	if before != nil {
		after, err := c.Head(ctx, 0)
		if err != nil {
			return nil, err
		}
		answer.surplus = int64(before.RaftAppliedIndex) + answer.questions - int64(after.Revision)
		before.of.users.Store(answer)
	}
	return answer.given(known), nil
}

// unchangedUsers returns the last answer if it still holds, or nil. etcd reads the revision before
// the commit index, so writes in flight can only make the surplus seem higher.
func (st *logStatus) unchangedUsers() *usersAnswer {
	if st == nil {
		return nil
	}
	last := st.of.users.Load()
	if last == nil || last.surplus != int64(st.RaftIndex)-st.Header.GetRevision() {
		return nil
	}
	return last
}
