package etcd

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/miruvor/miruvor/internal/testing/etcdtest"
	testcluster "github.com/miruvor/miruvor/internal/testing/etcdtest/cluster"
)

// follower is a Miruvor that follows another cluster.
type follower struct{ source *cluster }

func (f follower) command(s shape, m member, all []member) (program string, args []string) {
	program, args = miruvor{}.command(s, m, all)
	return program, append(args, "--follow", strings.Join(f.source.endpoints, ","),
		"--follow-user", "root:r") // as in the recorded answers
}

// startMove returns an etcd and its follower, each with so many nodes.
func startMove(t *testing.T, nodes int) (source, target *cluster) {
	source = startSide(t, etcd{}, nodes)
	return source, startSide(t, follower{source}, nodes)
}

// startSide starts one side of a move.
func startSide(t *testing.T, s system, nodes int) *cluster {
	if os.Getenv(endpointsVariable) != "" {
		t.Skip("the cluster is external")
	}
	c, dir := &cluster{shape: shape{nodes: nodes}}, t.TempDir()
	_, follows := s.(follower)
	c.anyVersion = !follows
	t.Cleanup(func() {
		for _, p := range c.processes {
			crashed := !p.Running()
			if p.Kill(); t.Failed() && (follows || crashed) {
				t.Log(&p.output)
			}
		}
	})
	noError(t, c.start(s, dir))
	return c
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) promoteCommand(ctx context.Context, t *testing.T) *exec.Cmd {
	cmd := exec.CommandContext(ctx, programs.miruvor, "promote",
		"--endpoints", strings.Join(c.endpoints, ","))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	return cmd
}

// TestMove promotes under all tasks, none of which may fail. One client locks a mutex at etcd,
// and keeps it through the move.
func TestMove(t *testing.T) {
	source, target := startMove(t, 3)
	ctx, holder := testContext(t), newClient(t, source.endpoints...)
	session, err := concurrency.NewSession(holder)
	noError(t, err)
	held := concurrency.NewMutex(session, "held")
	noError(t, held.Lock(ctx))
	holder.SetEndpoints(target.endpoints...)

	running := beginAllTasks(ctx, t, target)
	noError(t, target.promoteCommand(ctx, t).Run())
	requireFenced(ctx, t, source)
	for _, p := range source.processes {
		p.Kill()
	}
	running.progress(ctx, t, stepsPerDeath, "etcd is gone")
	running.end(ctx, t)
	running.requireNoFailure(t)

	other, err := concurrency.NewSession(newClient(t, target.endpoints...))
	noError(t, err)
	wanted := concurrency.NewMutex(other, "held")
	if err := wanted.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		t.Errorf("locking the held mutex: %v", err)
	}
	noError(t, session.Close())
	noError(t, wanted.TryLock(ctx))
}

func requireFenced(ctx context.Context, t *testing.T, source *cluster) {
	for _, endpoint := range source.endpoints {
		_, err := newClient(t, endpoint).Put(ctx, "late", "")
		if err == nil || !strings.Contains(err.Error(), "corrupt cluster") {
			t.Errorf("a put at %s: %v", endpoint, err)
		}
	}
}

// TestMoveWithKills kills each node of both sides in turn, and all new ones at the fence.
func TestMoveWithKills(t *testing.T) {
	source, target := startMove(t, 3)
	ctx := testContext(t)
	running := beginAllTasks(ctx, t, target)
	for i := range source.processes {
		source.processes[i].Kill()
		target.processes[i].Kill()
		running.progress(ctx, t, stepsPerDeath, "a node of each side is down")
		noError(t, errors.Join(source.processes[i].Start(), target.processes[i].Start(),
			source.awaitReady(), target.awaitReady()))
	}
	interrupted, direct := target.promoteCommand(ctx, t), newClient(t, source.endpoints...)
	noError(t, interrupted.Start())
	for fenced := false; !fenced; {
		alarms, err := direct.AlarmList(ctx)
		noError(t, err)
		fenced = len(alarms.Alarms) > 0
	}
	for _, p := range target.processes {
		p.Kill()
	}
	_, _ = interrupted.Process.Kill(), interrupted.Wait() // it may have ended
	for _, p := range target.processes {
		noError(t, p.Start())
	}
	noError(t, target.awaitReady())
	noError(t, target.promoteCommand(ctx, t).Run())
	requireFenced(ctx, t, source)
	running.progress(ctx, t, stepsPerDeath, "it is promoted")
	running.end(ctx, t)
}

// TestMoveUsers changes users on each side, and signs in on the other.
func TestMoveUsers(t *testing.T) {
	t.Parallel()
	source, target := startMove(t, 1)
	ctx := testContext(t)
	try := func(c *cluster, line string) error {
		args := append(strings.Fields(line), "--endpoints", c.endpoints[0],
			"--dial-timeout=1m", "--command-timeout=1m")
		cmd := exec.CommandContext(ctx, programs.etcdctl, args...)
		cmd.Stderr = t.Output()
		return cmd.Run()
	}
	for _, line := range []string{
		"user add root:r", "role add root", "user grant-role root root", "role add app",
		"role grant-permission app readwrite --prefix app/", "auth enable",
	} {
		noError(t, try(target, line))
	}
	noError(t, try(source, "--user root:r user add ann:hers"))
	noError(t, try(source, "--user root:r user grant-role ann app"))
	eventually(ctx, t, "ann writes through the follower", func() bool {
		return try(target, "--user ann:hers put app/1 x") == nil
	})
	if try(target, "--user ann:hers put other x") == nil || try(source, "get app/1") == nil {
		t.Error("a call without the permission succeeds")
	}
	snapshots := func() int {
		return strings.Count(source.processes[0].output.String(), "sending database snapshot")
	}
	root := "--user root:r "
	noError(t, try(source, root+"user add last:one"))
	eventually(ctx, t, "all passwords arrive", func() bool {
		return try(target, "--user last:one user get last") == nil
	})
	before := snapshots()
	for _, key := range []string{"other", "third"} { // the second waits for a snapshot of the first
		noError(t, try(source, root+"role grant-permission app write "+key))
		eventually(ctx, t, "the permission arrives", func() bool {
			return try(target, "--user ann:hers put "+key+" x") == nil
		})
	}
	hasRevision := try(source, root+"auth status") == nil // etcd 3.4 has none
	if after := snapshots(); hasRevision && (before == 0 || after > before) {
		t.Errorf("%d snapshots before the new permissions, and %d after", before, after)
	}
	if strings.Contains(target.processes[0].output.String(), "root:r") {
		t.Error("the password is in the log")
	}
}

// TestMoveAnswers compares a follower's answers with those recorded from etcd.
func TestMoveAnswers(t *testing.T) {
	t.Parallel()
	edges, err := etcdtest.Edges()
	noError(t, err)
	walks, err := etcdtest.Walks()
	noError(t, err)
	others := []string{"jwt", "jwt_public", "nospace"} // they need flags, or the source's alarms
	sample := []string{"compare", "delete", "lease", "nested", "put", "txn", "watch_progress"}
	for _, s := range append(edges, walks[0]) {
		name, _, _ := strings.Cut(path.Base(s.Name), ".")
		if slices.Contains(others, name) || testing.Short() && !slices.Contains(sample, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, target := startMove(t, 1)
			conn, err := testcluster.Connect(strings.TrimPrefix(target.endpoints[0], "http://"))
			noError(t, err)
			defer conn.Close()
			r := &etcdtest.Runner{Conn: conn, Patience: time.Minute, Thorough: s != walks[0]}
			found, err := r.Replay(t.Context(), s)
			for _, m := range etcdtest.Unmeant(s, found) {
				if !strings.HasSuffix(m.Request, "AuthStatus") { // UserAdd takes two revisions
					t.Error(m)
				}
			}
			noError(t, err)
		})
	}
}
