package server

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/tracing"
)

// startMeter sets c.Auth.Meter, and starts tracing if c asks for it.
func (s *Server) startMeter(
	ctx context.Context, c *config.Resolved, registry *prometheus.Registry,
) error {
	c.Meter.Logger, c.Meter.TenantRevision = c.Node.Logger, s.node.TenantRevision
	c.Meter.Holders = s.node.Ledger().Holders
	if c.Tracing.Enabled {
		exporter, err := tracing.New(ctx, c.Tracing, c.Node.Logger)
		if err != nil {
			return fmt.Errorf("--tracing-address: %w", err)
		}
		c.Meter.Trace, s.cleanups = exporter.Export, append(s.cleanups, exporter.Close)
	}
	c.Auth.Meter = meter.New(s.node, c.Meter)
	s.cleanups = append(s.cleanups, c.Auth.Meter.Close)
	return registry.Register(c.Auth.Meter)
}
