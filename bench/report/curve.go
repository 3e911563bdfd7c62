package report

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/miruvor/miruvor/internal/testing/plot"
)

// Curve has comparisons that differ in a setting. All have the same systems and rows.
type Curve struct {
	// Over names the setting.
	Over   string  `json:"over"`
	Points []Point `json:"points"`
}

// Point is the comparison for one value of the setting, which is above 0.
type Point struct {
	At     int     `json:"at"`
	Report *Report `json:"report"`
}

// WriteJSON writes all of it.
func (c *Curve) WriteJSON(to io.Writer) error {
	encoder := json.NewEncoder(to)
	encoder.SetIndent("", "  ")
	return encoder.Encode(c)
}

// WriteTable writes one table like a Report's, with each row at each point.
func (c *Curve) WriteTable(to io.Writer) error {
	table := newTable(to, "load, "+c.Over, c.Points[0].Report.Rows[0].columns())
	for i, row := range c.Points[0].Report.Rows {
		for _, p := range c.Points {
			p.Report.Rows[i].write(table, p.Report.Systems, row.Name+", "+formatCount(float64(p.At)))
		}
	}
	return table.Flush()
}

// The plot of a curve is a grid: workloads down, metrics across. All axes are logarithmic.
const (
	panelWidth  = 200
	panelHeight = 130
	panelLeft   = 74 // for the labels of its axis
	panelTop    = 34
	panelBottom = 26
	curveTop    = 34
	curveStyle  = "polyline { fill: none; stroke-width: 2 } polyline.s0 { fill: none; " +
		"stroke: #16998b } polyline.s1 { fill: none; stroke: #9aa3ad } polyline.s2 { fill: none; " +
		"stroke: #c98a2b } polyline.s3 { fill: none; stroke: #5a6fc0 }\n"
)

// WriteSVG draws the medians.
func (c *Curve) WriteSVG(to io.Writer) error {
	first := c.Points[0].Report
	drawn := []metric{metrics[0], metrics[3], metrics[2]}
	const across, down = panelLeft + panelWidth + plotMargin, panelTop + panelHeight + panelBottom
	height := curveTop + len(first.Rows)*down + 2*plotMargin
	s := picture{plot.NewCanvas(to, len(drawn)*across+plotMargin, height, plotStyle+curveStyle)}
	first.drawLegend(s)
	for i := range first.Rows {
		for j, m := range drawn {
			c.drawPanel(s, j*across+panelLeft, curveTop+i*down+panelTop, i, m)
		}
	}
	s.text(plotMargin, height-plotMargin, "faint", "start", fmt.Sprintf(
		"By %s. Medians of %d slices of %g s; %d CPUs for servers and load together.",
		strings.ReplaceAll(c.Over, "-", " "), first.Options.Rounds, first.Options.SliceSeconds,
		first.Host.CPUs))
	return s.Close()
}

// drawPanel draws one metric of a row, with a line for each system.
func (c *Curve) drawPanel(s picture, left, top, row int, m metric) {
	value := func(p Point, system int) float64 {
		return max(m.value(p.Report.Rows[row].Results[system].Median), 1)
	}
	first := c.Points[0].Report
	xs, ys := newAxis(), newAxis()
	for _, p := range c.Points {
		xs.include(float64(p.At))
		for system := range first.Systems {
			ys.include(value(p, system))
		}
	}
	ys = axis{math.Floor(ys.low), math.Floor(ys.high) + 1}
	x := func(at int) float64 { return float64(left) + panelWidth*xs.share(float64(at)) }
	y := func(v float64) float64 { return float64(top) + panelHeight*(1-ys.share(v)) }
	s.text(left, top-12, "head", "start", first.Rows[row].Name+": "+m.title)
	for power := ys.low; power <= ys.high; power++ {
		v := math.Pow(10, power)
		s.Line(float64(left), y(v), float64(left+panelWidth), y(v), "rule")
		s.Text(float64(left-8), y(v)+4, "faint", "end", m.format(v))
	}
	for _, p := range c.Points {
		s.Text(x(p.At), float64(top+panelHeight+16), "faint", "middle", formatShort(p.At))
	}
	for system := range first.Systems {
		var line [][2]float64
		for _, p := range c.Points {
			v := value(p, system)
			line = append(line, [2]float64{x(p.At), y(v)})
			s.Rect(x(p.At)-2.5, y(v)-2.5, 5, 5, systemClass(system), m.format(v))
		}
		s.Lines(line, systemClass(system))
	}
}

// axis is logarithmic: low and high are powers of ten.
type axis struct{ low, high float64 }

func newAxis() axis { return axis{math.Inf(1), math.Inf(-1)} }

func (a *axis) include(v float64) {
	a.low, a.high = min(a.low, math.Log10(v)), max(a.high, math.Log10(v))
}

// share returns where a value is, from 0 to 1.
func (a axis) share(v float64) float64 {
	if a.high == a.low {
		return 0.5
	}
	return (math.Log10(v) - a.low) / (a.high - a.low)
}

// formatShort writes 2000 as 2k, and 16384 as 16Ki.
func formatShort(n int) string {
	for _, unit := range []struct {
		size int
		name string
	}{{1 << 20, "Mi"}, {1e6, "M"}, {1 << 10, "Ki"}, {1e3, "k"}} {
		if n%unit.size == 0 {
			return fmt.Sprint(n/unit.size, unit.name)
		}
	}
	return fmt.Sprint(n)
}
