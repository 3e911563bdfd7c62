package nodetest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/processes"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

const (
	// loadVariable makes a process of the test binary load that many keys into a
	// directory, and wait to be killed.
	loadVariable = "NODETEST_LOAD"
	dirVariable  = "NODETEST_DIR"

	txnPuts    = 128
	loaders    = 16
	valueBytes = 64

	// replayedMax is more keys than fit into all memtables of memtableBytes.
	memtableBytes = 512 << 10
	replayedMax   = 100_000
)

var reopenKeys = flag.Int("reopen-keys", 200_000, "keys that TestTimeToReopen loads")

// TestTimeToReopen loads many keys, and starts the node after a kill and after a clean stop.
// What it has to replay is bounded by the memtables, not by the data. The times are only logged.
func TestTimeToReopen(t *testing.T) {
	suite.SkipUnlessLong(t)
	for _, keys := range []int{10_000, *reopenKeys} {
		cfg := reopenConfig(t.TempDir())
		begin := time.Now()
		loadAndKill(t, cfg.Dir, keys)
		t.Logf("%d keys loaded in %v", keys, round(time.Since(begin)))
		for _, after := range []string{"a kill", "a clean stop"} {
			if replayed := keys - flushedKeys(t, cfg.Dir); replayed > replayedMax {
				t.Errorf("%d of %d keys are only in the log after %s", replayed, keys, after)
			}
			begin := time.Now()
			n := reopen(t, cfg)
			t.Logf("%d keys: ready %v after %s", keys, round(time.Since(begin)), after)
			count(t, n, keys)
			if err := n.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func reopenConfig(dir string) node.Config {
	cfg := node.Config{
		Name: "n1", Dir: dir, Listen: "127.0.0.1:0", Durability: node.DurabilityOS,
		RequestTimeout: 3 * time.Minute,
	}
	cfg.SetTestOptions(node.TestOptions{PartBytes: memtableBytes})
	return cfg
}

// flushedKeys counts the loaded values in the engine of a node that does not run.
func flushedKeys(t *testing.T, dir string) (keys int) {
	t.Helper()
	e, err := storage.Open(storage.Default, filepath.Join(dir, "engine"), engine.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	it, err := e.NewIter(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if bytes.Contains(it.Value(), make([]byte, valueBytes)) {
			keys++
		}
	}
	return keys
}

// loadAndKill loads dir in a separate process, and kills it.
func loadAndKill(t *testing.T, dir string, keys int) {
	t.Helper()
	var stdout io.Reader
	loader := processes.Process{Command: func() (*exec.Cmd, error) {
		exe, err := os.Executable()
		if err != nil {
			return nil, err
		}
		cmd := exec.Command(exe)
		cmd.Env = append(os.Environ(), loadVariable+"="+strconv.Itoa(keys), dirVariable+"="+dir)
		cmd.Stderr = os.Stderr
		stdout, err = cmd.StdoutPipe()
		return cmd, err
	}}
	if err := loader.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(stdout).ReadString('\n')
	loader.Kill()
	if err != nil || line != "loaded\n" {
		t.Fatalf("the loader said %q, %v", line, err)
	}
}

// loadDirectory is the code of that process. It runs until it is killed.
func loadDirectory(dir, text string) error {
	keys, err := strconv.Atoi(text)
	if err != nil {
		return err
	}
	n, err := node.Start(reopenConfig(dir))
	if err != nil {
		return err
	}
	if err := becomeReady(context.Background(), n); err != nil {
		return err
	}
	var wg sync.WaitGroup
	errs := make(chan error, loaders)
	for i := range loaders {
		wg.Go(func() { errs <- loadShare(n, keys*i/loaders, keys*(i+1)/loaders) })
	}
	wg.Wait()
	for range loaders {
		if err := <-errs; err != nil {
			return err
		}
	}
	fmt.Println("loaded")
	select {} // until killed
}

// loadShare puts the keys from first up to end, txnPuts at a time.
func loadShare(store kv.Store, first, end int) error {
	for first < end {
		var req kv.TxnRequest
		for ; first < end && len(req.Success) < txnPuts; first++ {
			key := binary.BigEndian.AppendUint64(nil, uint64(first)*0x9e3779b97f4a7c15)
			req.Success = append(req.Success, kv.Op{Put: &kv.PutRequest{
				Key: key, Value: make([]byte, valueBytes),
			}})
		}
		if _, err := store.Txn(context.Background(), req); err != nil {
			return err
		}
	}
	return nil
}

// reopen starts a node and waits until it is ready.
func reopen(t *testing.T, cfg node.Config) *node.Node {
	t.Helper()
	n, err := node.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := becomeReady(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	return n
}

// becomeReady polls until n serves.
func becomeReady(ctx context.Context, n *node.Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		st, err := n.Status(ctx)
		if err == nil && st.Ready {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not ready: %v, waiting for %s", err, st.Waiting)
		case err := <-n.Failed():
			return err
		case <-tick.C:
		}
	}
}

func count(t *testing.T, store kv.Store, keys int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	resp, err := store.Range(ctx, kv.RangeRequest{CountOnly: true})
	if err != nil || resp.Count != int64(keys) {
		t.Errorf("%d keys, want %d: %v", resp.Count, keys, err)
	}
}
