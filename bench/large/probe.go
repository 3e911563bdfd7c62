package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
)

const (
	probeBytes    = 4096
	probeInterval = 50 * time.Millisecond
	// probeSlow is the default of the nodes' slow-request.
	probeSlow = 100 * time.Millisecond
)

// probe writes and syncs one block on the nodes' disk, again and again. If it stalls when they
// do, the cause is in the disk or the kernel.
type probe struct {
	longest atomic.Int64 // in nanoseconds, since take
	cancel  context.CancelFunc
	done    chan error
}

// startProbe starts a probe with a file in dir. It logs the slow syncs to probe.log there.
func startProbe(ctx context.Context, dir string) (*probe, error) {
	file, err := os.Create(filepath.Join(dir, "probe"))
	if err != nil {
		return nil, err
	}
	output, err := os.Create(file.Name() + ".log")
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	log := slog.New(slog.NewTextHandler(output, nil))
	ctx, cancel := context.WithCancel(ctx)
	p := &probe{cancel: cancel, done: make(chan error, 1)}
	go func() { p.done <- errors.Join(p.run(ctx, file, log), file.Close(), output.Close()) }()
	return p, nil
}

func (p *probe) run(ctx context.Context, file *os.File, log *slog.Logger) error {
	block := make([]byte, probeBytes)
	for ctx.Err() == nil {
		began := time.Now()
		_, err := file.WriteAt(block, 0)
		if err := errors.Join(err, file.Sync()); err != nil {
			return err
		}
		took := time.Since(began)
		if int64(took) > p.longest.Load() {
			p.longest.Store(int64(took))
		}
		if took >= probeSlow {
			log.Warn("slow fsync", "took", took)
		}
		time.Sleep(probeInterval)
	}
	return nil
}

// longestSync names the probe's figure. It is 0 after a stage shorter than probeInterval.
const longestSync = "longest bare fsync"

// take returns the longest sync since the last call.
func (p *probe) take() figure {
	return figure{longestSync, time.Duration(p.longest.Swap(0)).Seconds(), "s"}
}

func (p *probe) stop() error {
	p.cancel()
	return <-p.done
}
