package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
	"github.com/miruvor/miruvor/internal/loadgen"
)

// commandRow is a row that times a command line: miruvor, or etcdctl against etcd.
type commandRow struct {
	title string
	// miruvor and etcdctl are the arguments, with the placeholders FIRST, FILE and EMPTY.
	miruvor, etcdctl string
	// isRight judges what a command printed, and the size of the file that it wrote.
	isRight func(s shape, output []byte, fileBytes int) bool
}

// deleteRow runs once in a slice, after which the keys are put again.
const deleteRow = "cli-delete"

var commandRows = map[string]commandRow{
	"cli-put": {
		"put", "put FIRST --file - -o json", "put FIRST -w json",
		func(_ shape, out []byte, _ int) bool { return bytes.Contains(out, []byte(`"revision"`)) },
	},
	"cli-get": {
		"get", "get FIRST", "get FIRST --print-value-only",
		func(s shape, out []byte, _ int) bool { return len(out) >= s.valueBytes },
	},
	"cli-list": {
		"list of all keys, as JSON", "scan -o json", "get --prefix EMPTY -w json",
		func(s shape, out []byte, _ int) bool { return load.CountKeys(out) == s.keys },
	},
	"cli-keys": {
		"list without values", "scan --keys-only", "get --prefix EMPTY --keys-only",
		func(s shape, out []byte, _ int) bool { return bytes.Count(out, []byte("-")) == s.keys },
	},
	deleteRow: {
		"delete of all keys", "del --prefix=", "del --prefix EMPTY",
		func(s shape, out []byte, _ int) bool { return bytes.Contains(out, fmt.Append(nil, s.keys)) },
	},
	"cli-backup": {
		"backup or snapshot", "backup FILE", "snapshot save FILE",
		func(s shape, _ []byte, fileBytes int) bool { return fileBytes > s.keys*s.valueBytes },
	},
}

// checkCommands refuses what the commands are not told of, and what does not fit their table.
func (o *options) checkCommands() error {
	for _, name := range o.rows {
		_, isCommand := commandRows[name]
		if isCommand != o.timesCommands() || isCommand &&
			(o.withTLS || o.tenants || o.shape.podValues || len(o.sizes) > 0 || o.profiles != "") {
			return errors.New("rows of commands exclude other rows, " +
				"TLS, --tenants, --pod-values, --sizes and --profiles")
		}
	}
	return nil
}

func (o *options) timesCommands() bool { return commandRows[o.rows[0]].title != "" }

// commandOf returns the path of a system's command line. It builds etcdctl if that is needed.
func (o *options) commandOf(system cluster.System) (string, error) {
	switch s := system.(type) {
	case cluster.Miruvor:
		return s.Binary, nil
	case cluster.DropIn:
		return s.Binary, nil
	}
	if o.etcdctl != "" || !o.timesCommands() {
		return o.etcdctl, nil
	}
	return cluster.BuildEtcdctl(o.dir)
}

// runCommands runs a row's command again and again, for the length of a slice.
func (b *bench) runCommands(ctx context.Context, s *server, name string) (o outcome, _ error) {
	var times loadgen.Histogram
	began := time.Now()
	for o.count == 0 || name != deleteRow && time.Since(began) < b.options.measured.length {
		took, err := b.runCommand(ctx, s, commandRows[name], &o)
		if err != nil {
			return o, err
		}
		times.Add(took)
		o.count++
	}
	o.perSecond = o.count / time.Since(began).Seconds()
	o.p50us, o.p99us = micros(times.Quantile(0.50)), micros(times.Quantile(0.99))
	return o, nil
}

// runCommand returns the wall time of one command, and adds its CPU time and memory to o.
func (b *bench) runCommand(
	ctx context.Context, s *server, row commandRow, o *outcome,
) (time.Duration, error) {
	args, file := strings.Fields(row.miruvor), filepath.Join(b.options.dir, "backup")
	if s.isEtcd() {
		args = strings.Fields(row.etcdctl)
	}
	fill := strings.NewReplacer("FIRST", string(b.shape.Keys[0]), "FILE", file, "EMPTY", "")
	for i := range args {
		args[i] = fill.Replace(args[i])
	}
	cmd := exec.CommandContext(ctx, s.command, append(args, "--endpoints", s.Endpoints[0])...)
	var output, log bytes.Buffer
	cmd.Stdin = strings.NewReader(strings.Repeat("v", b.options.shape.valueBytes))
	cmd.Stdout, cmd.Stderr = &output, &log
	began := time.Now()
	peak, err := cluster.RunForPeak(cmd)
	took, fileBytes := time.Since(began), 0
	if info, absent := os.Stat(file); absent == nil {
		fileBytes, err = int(info.Size()), errors.Join(err, os.Remove(file))
	}
	if err == nil && !row.isRight(b.options.shape, output.Bytes(), fileBytes) {
		err = fmt.Errorf("a wrong answer: %.200q, and a file of %d bytes", &output, fileBytes)
	}
	if err != nil {
		return 0, fmt.Errorf("%w\n%s", err, lastLines(log.String()))
	}
	o.clientCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	o.clientBytes = max(o.clientBytes, peak)
	return took, nil
}
