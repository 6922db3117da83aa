package changes

import (
	"encoding/json"
	"math"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	warningNoHistory   = "there is too little data before the time range to compare it with; select a later or shorter range"
	warningNoMatch     = "no series match the filter in or shortly before the time range; check its label names and values"
	warningDownsampled = "some samples are estimates from downsampled data; changes that last less than 30 minutes can be missing or inaccurate"
)

// Change is a metric that has changed, represented by the series that changed most.
type Change struct {
	Metric labels.Labels `json:"metric"`
	// Before and During are the averages in the baseline and in the time range. If series appeared or ended,
	// they can be the usual and the most unusual number of series. For a ramp, they are its first and its last value.
	Before float64 `json:"before"`
	During float64 `json:"during"`
	// Rate reports whether Before and During are rates per second.
	Rate bool `json:"rate"`
	// Strength is the score, up to 100.
	Strength float64 `json:"strength"`
	// Series is the number of the metric's series that have changed.
	Series int `json:"series"`
}

type row struct {
	Change
	Measure measure     `json:"measure"`
	Values  []stepValue `json:"values"`
	// FromPeers reports that the series is new, and that Before is the average of its peers.
	FromPeers bool `json:"before_from_peers,omitempty"`
	// BeforeUnknown reports that the series is new and has no peers. Before is then 0, because clients expect a number.
	BeforeUnknown bool `json:"before_unknown,omitempty"`
	// RampEnd reports that the series rose or fell steadily from Before to During, and how that ended.
	RampEnd rampEnd `json:"ramp_end,omitempty"`
	// NewTargetMetrics reports that the row represents the new targets of a job, and that many of their metrics.
	NewTargetMetrics int `json:"new_target_metrics,omitempty"`
}

// stepValue is NaN if a series has no value in a step.
type stepValue float64

// MarshalJSON encodes NaN as null.
func (v stepValue) MarshalJSON() ([]byte, error) {
	if math.IsNaN(float64(v)) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(v))
}

type changeList struct {
	Changes []row `json:"changes"`
	// Start is the Unix time at which the first step of the values begins, and Step their length in seconds.
	Start float64 `json:"start"`
	Step  float64 `json:"step"`
	// HistorySeconds is the time before the range for which there was data.
	HistorySeconds float64 `json:"history_seconds"`
}

type response struct {
	Status   string     `json:"status"`
	Data     changeList `json:"data"`
	Warnings []string   `json:"warnings,omitempty"`
}

// response lists up to limit changes of a search that has run.
func (s *search) response(limit int) *response {
	g := s.grid
	step := float64(g.step) / 1000
	history := float64(max(0, firstSelected-s.firstStep)) * step
	res := &response{Status: "success", Data: changeList{Changes: []row{}, Start: float64(g.start) / 1000, Step: step, HistorySeconds: history}}
	if s.isEstimated {
		res.Warnings = append(res.Warnings, warningDownsampled)
	}
	if !hasHistory(s.firstStep) { // Every series would be new.
		res.Warnings = append(res.Warnings, warningNoHistory)
		return res
	}
	if !s.hasSeries {
		res.Warnings = append(res.Warnings, warningNoMatch)
	}
	for _, f := range s.ranking.top(limit) {
		r := row{Measure: f.measure, FromPeers: f.isFromPeers, RampEnd: f.rampEnd, NewTargetMetrics: f.newMetrics, Values: make([]stepValue, g.size())}
		r.Change = Change{Metric: model.KeyLabels(f.key), During: f.during, Rate: f.measure == measureRate, Strength: 100 * f.score, Series: f.series}
		r.BeforeUnknown = math.IsNaN(f.before)
		if !r.BeforeUnknown {
			r.Before = f.before
		}

		for i := range r.Values {
			r.Values[i] = stepValue(f.values[i])
			if g.start+int64(i)*g.step > g.now {
				r.Values[i] = stepValue(math.NaN())
			}
		}
		res.Data.Changes = append(res.Data.Changes, r)
	}
	return res
}
