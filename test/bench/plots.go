package main

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
)

// chart is a plot. Its axes can be linear or logarithmic.
type chart struct {
	name, title, x, y string
	logX, logY        bool
	ticks             []plot.Tick
	series            []series
}

type series struct {
	name   string
	points plotter.XYs
}

// plotAll draws the plots of the pages into a folder.
func plotAll(all map[string]*lines, dir string) error {
	for _, c := range []*chart{
		bySize(all["sizes"], "throughput", "Throughput at full load", "relative to no proxy", false, true, (*measurement).bytesPerSecond, "direct"),
		bySize(all["sizes"], "processor", "CPU time", "µs per request", true, true, (*measurement).cpuPerRequest, ""),
		bySize(all["sizes"], "latency", "p99 at half of the frame proxy's highest rate", "µs", true, false, (*measurement).p99, ""),
		byPartitions(all["partitions"]),
		byRetries(all["retries"]),
		byCount(all["connections"], "connections", "Memory by idle connections", "connections"),
		byCount(all["producers"], "producers", "Memory by producers that sent one batch", "producers × partitions"),
	} {
		if err := c.save(dir); err != nil {
			return fmt.Errorf("plot %s: %w", c.name, err)
		}
	}
	return nil
}

func (c *chart) save(dir string) error {
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = c.title, c.x, c.y
	p.Title.Padding = vg.Points(8)
	p.Legend.Top, p.Legend.Padding = true, vg.Points(2)
	p.Add(plotter.NewGrid())
	if c.logX {
		p.X.Scale = plot.LogScale{}
	}
	if c.logY {
		p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	} else {
		p.Y.Min = 0
	}
	p.X.Tick.Marker = plot.ConstantTicks(c.ticks)
	var all []any
	for _, s := range c.series {
		if len(s.points) > 0 {
			all = append(all, s.name, s.points)
		}
	}
	if err := plotutil.AddLinePoints(p, all...); err != nil {
		return err
	}
	// Make room for the legend, and for the label of the last tick.
	if c.logY {
		p.Y.Min, p.Y.Max = math.Pow(10, math.Floor(math.Log10(p.Y.Min))), math.Pow(10, math.Ceil(math.Log10(p.Y.Max)))
		p.Legend.Left = true
	} else {
		p.Y.Max *= 1.4
	}
	if c.logX {
		p.X.Min, p.X.Max = p.X.Min/1.3, p.X.Max*1.3
	} else {
		p.X.Max *= 1.05
	}
	return p.Save(18*vg.Centimeter, 11*vg.Centimeter, filepath.Join(dir, c.name+".svg"))
}

// add adds a point to the series with that name.
func (c *chart) add(name string, x, y float64) {
	i := slices.IndexFunc(c.series, func(s series) bool { return s.name == name })
	if i < 0 {
		i = len(c.series)
		c.series = append(c.series, series{name: name})
	}
	c.series[i].points = append(c.series[i].points, plotter.XY{X: x, Y: y})
}

// bySize plots a figure by the size of batches. If base is set, it plots the ratio to that
// subject's figure.
func bySize(l *lines, name, title, unit string, logY, closed bool, of figure, base string) *chart {
	c := &chart{name: name, title: title, x: "batch size", y: unit, logX: true, logY: logY}
	for _, size := range l.sizes() {
		c.ticks = append(c.ticks, plot.Tick{Value: float64(size), Label: sizeName(size)})
		t := l.closed(size)
		if !closed {
			t = l.open(size)
		}
		for i, s := range t.subjects {
			y := t.median(i, of)
			if base != "" {
				y = middle(t.ratios(i, t.index(base), of))
			}
			if y > 0 && s.name != base {
				c.add(s.name, float64(size), y)
			}
		}
	}
	return c
}

func byPartitions(l *lines) *chart {
	c := &chart{name: "partitions", title: "CPU time by partitions in a request, 1 KiB each", x: "partitions", y: "µs per request"}
	for _, n := range values(l, func(m *measurement) int { return m.Partitions }) {
		c.ticks = append(c.ticks, plot.Tick{Value: float64(n), Label: strconv.Itoa(n)})
		t := l.table(func(m *measurement) bool { return m.Partitions == n })
		for i, s := range t.subjects {
			if y := t.median(i, (*measurement).cpuPerRequest); y > 0 {
				c.add(s.name, float64(n), y)
			}
		}
	}
	return c
}

func byRetries(l *lines) *chart {
	c := &chart{name: "retries", title: "Throughput by the share of retries", x: "% of requests that are retries", y: "relative to the frame proxy"}
	for _, share := range values(l, func(m *measurement) float64 { return m.RetryShare }) {
		c.ticks = append(c.ticks, plot.Tick{Value: share * 100, Label: fmt.Sprintf("%.0f %%", share*100)})
		for _, size := range l.sizes() {
			t := l.table(func(m *measurement) bool { return m.BatchBytes == size && m.RetryShare == share })
			c.add(sizeName(size), share*100, middle(t.ratios(t.index("track"), t.index("frame"), (*measurement).bytesPerSecond)))
		}
	}
	return c
}

func byCount(l *lines, name, title, of string) *chart {
	c := &chart{name: name, title: title, x: of, y: "MiB resident", logX: true, logY: true}
	for _, m := range l.memory {
		at := float64(m.Count)
		if !slices.ContainsFunc(c.ticks, func(t plot.Tick) bool { return t.Value == at }) {
			c.ticks = append(c.ticks, plot.Tick{Value: at, Label: strconv.Itoa(m.Count)})
		}
		c.add(m.Subject, at, mib(m.After))
	}
	return c
}
