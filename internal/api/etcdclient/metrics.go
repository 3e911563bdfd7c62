package etcdclient

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/follow"
)

const metricsBytesMax = 16 << 20

var _ follow.Metered = (*Client)(nil)

// Metrics implements follow.Metered. It sends no password, and follows no redirect.
func (c *Client) Metrics(ctx context.Context) (sum follow.Metrics, _ error) {
	ctx, cancel := context.WithTimeout(ctx, quickRead.timeout)
	defer cancel()
	now, err := c.options.latest()
	if err != nil {
		return sum, err
	}
	transport := &http.Transport{
		TLSClientConfig: now.TLS.Clone(), DisableKeepAlives: true, DialContext: c.options.dial,
	}
	last, counted := c.surveys.latest(), map[uint64]bool{}
	for i, endpoint := range c.options.Endpoints {
		node := last.channels[i].node
		if last.strays[i] != "" || counted[node] { // a member may have several addresses
			continue
		}
		counted[node] = node != 0
		if err := addMetrics(ctx, &sum, transport, endpoint); err != nil {
			return sum, fmt.Errorf("metrics of %s: %w", endpoint, err)
		}
	}
	// grpc-proxy has watches of its own, and merges those of its clients.
	if slices.ContainsFunc(last.channels, func(ch *channel) bool { return ch.proxied }) {
		sum.Watches = 0
	}
	return sum, nil
}

func addMetrics(ctx context.Context, sum *follow.Metrics, by *http.Transport, of string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, of+"/metrics", nil)
	if err != nil {
		return err
	}
	resp, err := by.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", resp.Status)
	}
	lines := bufio.NewScanner(io.LimitReader(resp.Body, metricsBytesMax))
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if name == "etcd_debugging_mvcc_watcher_total" {
			watches, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return err
			}
			sum.Watches += int(watches)
		}
	}
	return lines.Err()
}
