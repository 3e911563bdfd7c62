package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/sched"
)

// levels must level off. The peak of the last third may exceed that before it by a quarter, and by
// slack.
var levels = []struct {
	name, metric string
	unit, slack  float64
}{
	{"memory, MiB", "process_resident_memory_bytes", 1 << 20, 100},
	{"goroutines", "go_goroutines", 1, 500},
	{"open files", "process_open_fds", 1, 100},
	{"disk of all nodes, MiB", diskBytes, 1 << 20, 500},
}

const diskBytes = "disk"

// sample has the metrics of the first node, and diskBytes.
type sample map[string]float64

// observe takes samples and kills nodes, until the time is up, a node has too much memory, or a
// lease is lost.
func (s *soak) observe(ctx context.Context, q *quiet) (samples []sample, _ error) {
	defer func() { fmt.Printf("no node was seen with over %d MiB\n", s.system.peakBytes.Load()>>20) }()
	for began, kills := time.Now(), 0; time.Since(began) < s.length; {
		last, err := s.sample(ctx)
		if err = errors.Join(err, s.system.check(s.cluster), q.checkLeases()); err != nil {
			return nil, fmt.Errorf("after %v: %w", time.Since(began), err)
		}
		samples = append(samples, last)
		if int((time.Since(began)+killInterval/2)/killInterval) == kills {
			pause(ctx, sampleInterval)
			continue
		}
		kills++
		victim := 1 + kills%(nodes-1)
		err = s.cluster.Kill(victim)
		pause(ctx, sampleInterval)
		if err = errors.Join(err, s.cluster.Restart(victim)); err != nil {
			return nil, err
		}
	}
	return samples, nil
}

func pause(ctx context.Context, d time.Duration) bool { return sched.RealTime{}.Sleep(ctx, d) }

func (s *soak) sample(ctx context.Context) (sample, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://root:root@"+s.cluster.Endpoints[0]+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	disk, failed := s.cluster.DirectoryBytes()
	found := sample{diskBytes: float64(disk)}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		found[name], _ = strconv.ParseFloat(value, 64) // a comment is 0
	}
	return found, errors.Join(err, failed)
}

// checkLoad returns an error if the run has not done what it is for.
func (s *soak) checkLoad(ctx context.Context) error {
	last, err := s.sample(ctx)
	for _, metric := range []string{
		`miruvor_share_refused_total{limit="unread"}`,
		`miruvor_share_refused_total{limit="connections"}`,
		`miruvor_share_wait_seconds_total{limit="answer_bytes"}`,
		`miruvor_share_wait_seconds_total{limit="event_bytes"}`,
	} {
		if last[metric] == 0 {
			err = errors.Join(err, fmt.Errorf("%s is 0", metric))
		}
	}
	if backups, _ := os.ReadDir(filepath.Join(s.dir, "backups")); len(backups) == 0 {
		err = errors.Join(err, errors.New("there is no backup"))
	}
	return err
}

// checkLevels prints the peaks of each third, and returns an error for those that still grow.
func checkLevels(samples []sample) (err error) {
	for _, l := range levels {
		var peaks [3]float64
		for i, s := range samples {
			third := i * len(peaks) / len(samples)
			peaks[third] = max(peaks[third], s[l.metric]/l.unit)
		}
		fmt.Printf("%-24s%8.0f\n", l.name, peaks)
		if peaks[2] == 0 || peaks[2] > 1.25*slices.Max(peaks[:2])+l.slack {
			err = errors.Join(err, fmt.Errorf("%s: %.0f does not level off", l.name, peaks))
		}
	}
	return err
}
