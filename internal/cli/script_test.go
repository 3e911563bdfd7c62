package cli

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

var update = flag.Bool("update", false, "write the golden texts of scripts anew")

func TestMain(m *testing.M) {
	suite.Tune()
	testscript.Main(m, map[string]func(){
		"miruvor": func() { os.Exit(Main()) }, "etcd": func() { os.Exit(Main()) },
	})
}

const quickScripts = `client_alarm client_backup client_help client_keys client_lease client_load
	client_pipe client_scan client_shell client_status client_txn client_usage client_watch
	node_start node_etcd node_etcd_urls node_join node_tls node_restore`

// TestScripts runs testdata/*.txtar, with the command as a process. The scripts called
// node_* run real nodes; the others have a server with a fake store at
// $MIRUVOR_ENDPOINTS. $PORT1 to $PORT12 are free.
func TestScripts(t *testing.T) {
	t.Parallel()
	pattern := "testdata/*.txtar"
	if !suite.Long() {
		pattern = "testdata/client_*.txtar"
	}
	files, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	if !suite.Long() && !testing.Short() { // the quick suite has a sample of both kinds
		files = nil
		for name := range strings.FieldsSeq(quickScripts) {
			files = append(files, "testdata/"+name+".txtar")
		}
	}
	testscript.Run(t, testscript.Params{
		Files:               files,
		UpdateScripts:       *update,
		RequireUniqueNames:  true,
		RequireExplicitExec: true,
		Setup:               setup,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits,
			"await": await,
			// kill supports only SIGINT and SIGKILL.
			"terminate": terminate,
			"watched":   watched,
			"answers":   answers,
			"alarm":     alarm,
			"agekey":    agekey,
			"flip":      flip,
			"unseal":    unseal,
			"unfinish":  unfinish,
			"merging":   merging,
			"private":   private,
			"tells":     tells,
			"monitors":  monitors,
			"now":       noteTime,
			"until":     until,
			"measures":  measures,
		},
	})
}

func setup(env *testscript.Env) error {
	store := newToldStore()
	env.Values[toldKey{}] = store
	policy := auth.Policy{BcryptCost: auth.BcryptCostMin}
	users := auth.NewKeeper(store, slog.New(slog.DiscardHandler), policy)
	guard := auth.NewGuard(store, users)
	server := httptest.NewServer(httpapi.New(guard, httpapi.Options{
		Maintainer: guard, Nodes: guard, Users: users, Versions: store,
	}))
	env.Defer(func() {
		users.Close()
		server.CloseClientConnections()
		server.Close()
	})
	env.Setenv("MIRUVOR_ENDPOINTS", strings.TrimPrefix(server.URL, "http://"))
	deploy, err := filepath.Abs("../../deploy")
	if err != nil {
		return err
	}
	env.Setenv("DEPLOY", deploy)
	// The race detector would delay the end of every process by a second.
	env.Setenv("GORACE", "atexit_sleep_ms=0")
	for n := range 12 {
		port, err := freePort()
		if err != nil {
			return err
		}
		env.Setenv(fmt.Sprintf("PORT%d", n+1), port)
	}
	return nil
}

// toldStore closes watched when a watch has been added.
type toldStore struct {
	*kvfake.Store
	once    sync.Once
	watched chan struct{}
}

func newToldStore() *toldStore {
	return &toldStore{Store: kvfake.New(), watched: make(chan struct{})}
}

// Watch implements kv.Store.
func (s *toldStore) Watch(ctx context.Context) (kv.WatchStream, error) {
	stream, err := s.Store.Watch(ctx)
	return &toldStream{stream, s}, err
}

type toldStream struct {
	kv.WatchStream
	store *toldStore
}

// Add implements kv.WatchStream. Only a watch that begins now counts, which
// the API says with the revision after the current one.
func (s *toldStream) Add(req kv.WatchRequest) (kv.WatchID, error) {
	id, err := s.WatchStream.Add(req)
	status, _ := s.store.Status(context.Background())
	if req.From > status.Revision {
		s.store.once.Do(func() { close(s.store.watched) })
	}
	return id, err
}

type toldKey struct{}

// watched waits until a watch is open.
func watched(ts *testscript.TestScript, _ bool, _ []string) {
	select {
	case <-ts.Value(toldKey{}).(*toldStore).watched:
	case <-time.After(time.Minute):
		ts.Fatalf("nobody watches")
	}
}

// alarm raises an alarm in the fake store, such as: alarm 2 no_space.
func alarm(ts *testscript.TestScript, _ bool, args []string) {
	var a kv.Alarm
	_, err := fmt.Sscan(args[0], &a.Node)
	ts.Check(err)
	ts.Check(a.Kind.UnmarshalText([]byte(args[1])))
	_, err = ts.Value(toldKey{}).(*toldStore).RaiseAlarm(context.Background(), a)
	ts.Check(err)
}

// ports are the ports that freePort has returned: the scripts run in parallel.
var ports struct {
	mu   sync.Mutex
	used map[int]bool
}

// freePort returns a port that nothing listens on and no other script has. It is below
// the ports that systems use for outgoing connections, and below those of other
// packages' tests.
func freePort() (string, error) {
	ports.mu.Lock()
	defer ports.mu.Unlock()
	if ports.used == nil {
		ports.used = make(map[int]bool)
	}
	for range 1000 {
		port := 10_000 + rand.IntN(4_000)
		if ports.used[port] {
			continue
		}
		ports.used[port] = true
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue
		}
		return strconv.Itoa(port), listener.Close()
	}
	return "", errors.New("no free port")
}

// private PATH... checks that only their owner can read the files, and everything in
// the directories except hidden files, which are not the node's.
func private(ts *testscript.TestScript, neg bool, args []string) {
	for _, arg := range args {
		ts.Check(filepath.WalkDir(ts.MkAbs(arg), func(path string, e fs.DirEntry, err error) error {
			if err != nil || strings.HasPrefix(e.Name(), ".") {
				return err
			}
			info, err := e.Info()
			if err == nil && (info.Mode()&0o077 != 0) != neg {
				err = fmt.Errorf("%s has the mode %v", path, info.Mode())
			}
			return err
		}))
	}
}

// now VARIABLE sets a variable to the time.
func noteTime(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv(args[0], time.Now().UTC().Format(time.RFC3339Nano))
}

// until PATTERN COMMAND repeats a command until its output matches. With ! it also has to fail.
func until(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] until PATTERN COMMAND...")
	}
	pattern := regexp.MustCompile("(?m)" + args[0])
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-ticker.C {
		err := ts.Exec(args[1], args[2:]...)
		if (err != nil) == neg && pattern.MatchString(ts.ReadFile("stdout")+ts.ReadFile("stderr")) {
			return
		}
	}
	ts.Fatalf("%v never printed what matches %s", args[1:], args[0])
}

// exits CODE COMMAND runs a command that exits with that code.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			ts.Fatalf("%v", err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("the exit code is %d, want %d", got, want)
	}
}

// terminate sends SIGTERM to the last started command.
func terminate(ts *testscript.TestScript, _ bool, _ []string) {
	running := ts.BackgroundCmds()
	ts.Check(running[len(running)-1].Process.Signal(syscall.SIGTERM))
}

// flip FILE OFFSET flips a bit of a file.
func flip(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	offset, err := strconv.Atoi(args[1])
	ts.Check(err)
	data, err := os.ReadFile(path)
	ts.Check(err)
	data[offset] ^= 1
	ts.Check(os.WriteFile(path, data, 0o600))
}

// unseal FILE cuts the checksum off a snapshot of etcd. A member's own db file has none.
func unseal(ts *testscript.TestScript, _ bool, args []string) {
	info, err := os.Stat(ts.MkAbs(args[0]))
	ts.Check(err)
	ts.Check(os.Truncate(ts.MkAbs(args[0]), info.Size()-sha256.Size))
}

// unfinish FILE changes the node.json of a restored directory to its state after a kill
// during the restore.
func unfinish(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	data, err := os.ReadFile(path)
	ts.Check(err)
	half := strings.Replace(string(data), `"finished": true`, `"finished": false`, 1)
	half = regexp.MustCompile(`,\s*"sum": "\w*"`).ReplaceAllString(half, "") // an older form
	ts.Check(os.WriteFile(path, []byte(half), 0o600))
}

// merging DIR changes the directory of a stopped node as if shard 1 had begun a merge.
func merging(ts *testscript.TestScript, _ bool, args []string) {
	e, err := storage.Open(storage.Default, filepath.Join(ts.MkAbs(args[0]), "engine"),
		engine.Options{Logger: slog.New(slog.DiscardHandler)})
	ts.Check(err)
	defer func() { ts.Check(e.Close()) }()
	key := keyspace.MetaKey(nil, 1, keyspace.KindDescriptor)
	data, err := e.Get(key)
	ts.Check(err)
	desc, err := placement.DecodeDescriptor(data)
	ts.Check(err)
	desc.Merge = &placement.Merging{Number: 1, With: 2}
	b := e.NewBatch()
	ts.Check(b.Set(key, desc.Encode()))
	ts.Check(b.Commit())
	ts.Check(e.Flush())
}

// answers METHOD PATH BODY PATTERN sends an HTTP request to the node at
// $MIRUVOR_ENDPOINTS. The response must match the pattern.
func answers(ts *testscript.TestScript, _ bool, args []string) {
	method, path, body, pattern := args[0], args[1], args[2], args[3]
	req, err := http.NewRequestWithContext(context.Background(), method,
		"http://"+ts.Getenv("MIRUVOR_ENDPOINTS")+path, strings.NewReader(body))
	ts.Check(err)
	resp, err := http.DefaultClient.Do(req)
	ts.Check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	ts.Check(err)
	// Some builds add spaces.
	if compact := (&bytes.Buffer{}); json.Compact(compact, text) == nil {
		text = compact.Bytes()
	}
	if !regexp.MustCompile(pattern).Match(text) {
		ts.Fatalf("%s %s answers %s\nwhich %s does not match", method, path, text, pattern)
	}
}

// await PORT waits until the node with this client port is ready; after a ! until
// nothing listens there any more.
func await(ts *testscript.TestScript, neg bool, args []string) {
	address := "127.0.0.1:" + args[0]
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-ticker.C {
		resp, err := http.Get("http://" + address + "/readyz")
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil && resp.StatusCode == http.StatusOK && !neg) || (err != nil && neg) {
			return
		}
	}
	ts.Fatalf("%s did not get there in time", address)
}
