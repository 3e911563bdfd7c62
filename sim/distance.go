package sim

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
)

// Distance is how slow the network and the disks are. It is no fault: it lasts, and the cluster has
// to make progress.
type Distance struct {
	// RoundTrip is the longest between two nodes, Sync the longest of a log.
	RoundTrip, Sync time.Duration
	// Election is the setting of all nodes. With 0 they have the default, and their measurements.
	Election time.Duration
	// Mixed gives a node another election timeout and heartbeat interval at each start.
	Mixed bool
}

const (
	roundTripMax = 700 * time.Millisecond
	syncMax      = time.Second
	// Each of the four kinds of seeds in mayAddDistance is one in distantOneIn.
	distantOneIn = 32
)

// mayAddDistance gives some seeds a distance, slow disks, or nodes with different settings.
func (cfg *Config) mayAddDistance() {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0xd157))
	upTo := func(most time.Duration) time.Duration { // a third are the most
		return min(most, time.Duration(rng.Int64N(int64(most*3/2)))).Round(time.Millisecond)
	}
	if cfg.Sizes.Keep > 0 { // its clients wait for less than a round trip
		return
	}
	d := &cfg.Distance
	switch cfg.Seed % distantOneIn {
	case 3:
		d.RoundTrip, cfg.Drift = upTo(roundTripMax), min(cfg.Drift, driftMax) // see sendGreetings
	case 9, 20:
		d.RoundTrip, d.Sync = upTo(roundTripMax)>>(4*rng.IntN(2)), upTo(syncMax)>>(4*rng.IntN(2))
		d.Election, d.Mixed = d.advised(), rng.IntN(3) == 0
	case 30:
		d.Mixed = true
	}
}

// advised returns the election timeout that the manual advises.
func (d Distance) advised() time.Duration {
	return max(timing.ElectionDefault, 5*(d.RoundTrip+d.Sync))
}

// slowest returns the settings with the longest election timeout that a node may have.
func (d Distance) slowest() timing.Settings {
	if d.Mixed {
		return timing.Settings{Election: 2 * cmp.Or(d.Election, timing.ElectionDefault)}
	}
	return timing.Settings{Election: d.Election}
}

// stretch converts a time that is enough for nodes side by side, with the default settings.
func (d Distance) stretch(t time.Duration) time.Duration {
	election := max(d.slowest().ElectionTimeout(), timing.ElectionDefault+5*(d.RoundTrip+d.Sync))
	return time.Duration(float64(t) * (float64(election) / float64(timing.ElectionDefault)))
}

// oneWay returns the delay that the distance adds to a link. In half of the seeds, the first two
// nodes are nearer to each other.
func (c *cluster) oneWay(l link) time.Duration {
	if l.from+l.to == 3 && c.cfg.Seed/distantOneIn%2 == 1 {
		return c.cfg.RoundTrip / 20
	}
	return c.cfg.RoundTrip / 2
}

// drawSettings returns those of a node that starts.
func (c *cluster) drawSettings(id kv.NodeID) timing.Settings {
	if c.driven != nil {
		return c.driven.options.Timers[id]
	}
	d := c.cfg.Distance
	if !d.Mixed {
		return timing.Settings{Election: d.Election}
	}
	least := cmp.Or(d.Election, timing.ElectionDefault/4)
	return []timing.Settings{
		{Election: least}, {Election: d.Election, Heartbeat: 50 * time.Millisecond}, d.slowest(),
	}[c.pick(3)]
}
