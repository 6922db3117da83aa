package config

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// SeriesLimit bounds the active series of a selector.
type SeriesLimit struct {
	Matchers []*labels.Matcher
	Series   int
}

// seriesLimits reads the list of series-limits.
func (c *Config) seriesLimits(n *yaml.Node) []error {
	var l SeriesLimit
	read := func(m map[string]string) (err error) {
		if l.Matchers, err = parser.NewParser(parser.Options{}).ParseMetricSelector(m["selector"]); err != nil {
			return fmt.Errorf(`selector: %w; expected a quoted selector such as '{job="api"}'`, err)
		}
		if l.Series, err = strconv.Atoi(m["series"]); err != nil || l.Series < 0 {
			return fmt.Errorf("series: %q is not a non-negative integer", m["series"])
		}
		return nil
	}
	return list(n, "series-limits", func(map[string]string) { c.SeriesLimits = append(c.SeriesLimits, l) }, read, "selector", "series")
}

// maxSeries sets max-series, which is a number or "auto".
func maxSeries(c *Config, s string) error {
	if c.MaxSeriesAuto = s == "auto"; c.MaxSeriesAuto {
		s = "10000000"
	}
	return count(func(c *Config) *int { return &c.MaxSeries }, 0, math.MaxInt32)(c, s)
}

// shards sets the setting of that name, which is a number or "auto".
func shards(c *Config, s string) error {
	c.ShardsAuto = s == "auto"
	if c.ShardsAuto {
		s = "8"
	}
	return count(func(c *Config) *int { return &c.Shards }, 1, 1024)(c, s)
}

// maxAutoMinFreeBytes is the value of min-free-bytes: auto on a large file system.
const maxAutoMinFreeBytes = 256 << 20

func minFreeBytes(c *Config, s string) error {
	if s == "auto" {
		c.MinFreeBytes = maxAutoMinFreeBytes
		return nil
	}
	return size(func(c *Config) *int64 { return &c.MinFreeBytes }, 0)(c, s)
}

// AdaptsMinFreeBytes reports whether MinFreeBytes must be lowered for a small file system. That is the case if min-free-bytes
// is auto, and the caller has not changed the field.
func (c *Config) AdaptsMinFreeBytes() bool {
	return c.values["min-free-bytes"] == "auto" && c.MinFreeBytes == maxAutoMinFreeBytes
}

// maxFuture reads the setting max-future.
func maxFuture(c *Config, s string) error {
	if s == "auto" {
		c.MaxFuture = 0
		return nil
	}
	return duration(func(c *Config) *time.Duration { return &c.MaxFuture }, true)(c, s)
}

// HasMaxFuture reports whether MaxFuture replaces the default limit for live samples.
func (c *Config) HasMaxFuture() bool { return c.values["max-future"] != "auto" || c.MaxFuture != 0 }
