package etcdlog

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

func TestFields(t *testing.T) {
	var line bytes.Buffer
	log := slog.New(NewHandler(&line, slog.LevelWarn, true)).With("node", "n\"1")
	log.Info("hidden")
	log.Warn("text", "err", io.EOF, "took", time.Second, "level", 3)
	want := `^{"level":"warn","ts":"[-\dT:]+\.\d{6}[-+Z\d]+","caller":"etcdlog/\w+.go:\d+",` +
		`"msg":"text","node":"n\\"1","error":"EOF","took":"1s","level_":3,"time":"[^"]+"}\n$`
	if !regexp.MustCompile(want).Match(line.Bytes()) {
		t.Error(line.String())
	}
}

func TestRotation(t *testing.T) {
	var stdout bytes.Buffer
	dir, line := t.TempDir(), make([]byte, 600<<10)
	w, err := Open("stdout,"+filepath.Join(dir, "etcd.log"), `{"maxsize": 1}`, &stdout, nil)
	for i := 0; i < 2 && err == nil; i++ {
		_, err = w.Write(line)
	}
	if files, _ := os.ReadDir(dir); err != nil || len(files) != 2 || stdout.Len() != 2*len(line) {
		t.Errorf("files %v, %d bytes on stdout: %v", files, stdout.Len(), err)
	}
}
