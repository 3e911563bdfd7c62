package etcdlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"gopkg.in/natefinch/lumberjack.v2"
)

// Open returns a writer to all outputs in a list like that of --log-outputs. rotation is the JSON
// of --log-rotation-config-json, or "" for none. Files stay open until the process ends.
func Open(list, rotation string, stdout, stderr io.Writer) (io.Writer, error) {
	var all outputs
	for _, name := range slices.Compact(slices.Sorted(strings.SplitSeq(list, ","))) {
		switch name {
		case "", "default", "stderr", "systemd/journal": // systemd passes stderr on
			all = append(all, stderr)
		case "stdout":
			all = append(all, stdout)
		default:
			file, err := openFile(strings.TrimPrefix(name, "file://"), rotation)
			if err != nil {
				return nil, err
			}
			all = append(all, file)
		}
	}
	if len(all) == 1 {
		return all[0], nil // package nodelog recognizes standard error
	}
	return all, nil
}

func openFile(path, rotation string) (io.Writer, error) {
	var file io.Writer
	var err error
	if info, _ := os.Stat(path); rotation == "" || info != nil && !info.Mode().IsRegular() {
		file, err = os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	} else {
		rotating := &lumberjack.Logger{}
		if err := json.Unmarshal([]byte(rotation), rotating); err != nil {
			return nil, fmt.Errorf("--log-rotation-config-json: %w", err)
		}
		file, rotating.Filename = rotating, path
		_, err = rotating.Write(nil) // opens it
	}
	if err != nil {
		return nil, fmt.Errorf("--log-outputs: %w", err)
	}
	return file, nil
}

// outputs writes to several writers. A write fails only if it fails for all.
type outputs []io.Writer

func (o outputs) Write(line []byte) (int, error) {
	var errs []error
	for _, w := range o {
		if _, err := w.Write(line); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) == len(o) {
		return 0, errors.Join(errs...)
	}
	return len(line), nil
}
