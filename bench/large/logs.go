package main

import (
	"errors"
	"os"
	"path/filepath"
)

// keepLogs copies the logs of a system's nodes and of its probe to --out. The nodes log their
// slow requests.
func keepLogs(o *options, system string) error {
	if o.out == "" {
		return nil
	}
	from, to := filepath.Join(o.dir, system), filepath.Join(o.out, system)
	entries, err := os.ReadDir(from)
	if err := errors.Join(err, os.MkdirAll(to, 0o750)); err != nil {
		return err
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".log" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(from, e.Name()))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, e.Name()), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}
