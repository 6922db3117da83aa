package execute

import (
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/notes"
	"github.com/strandline-db/strandline/query/internal/partial"
)

// The values of Result.Engine.
const (
	Columnar   = "columns"
	Prometheus = "prometheus" // for all or part of the query
	Cache      = "cache"      // no step was evaluated
)

// Result is the outcome of an evaluation.
type Result struct {
	promql.Result
	Engine string
	Stats  stats.Statistics
	Order  uint64 // see exec.Result
	Tied   bool   // see exec.Result
	// Downsampled describes the estimates that the evaluated steps have read.
	Downsampled *downsampled.Summary

	owner promql.Query // of the value, if the Prometheus engine has evaluated the whole query
}

// NewResult returns a result of the columnar engine that has no value and empty statistics.
func NewResult(stepStats bool) *Result {
	return &Result{Engine: Columnar, Stats: stats.Statistics{Timers: stats.NewQueryTimers(), Samples: stats.NewQuerySamples(stepStats)}}
}

// Failed returns the result for an error that occurred outside the engines.
func Failed(err error) *Result {
	r := NewResult(false)
	r.Err = err
	return r
}

// Close releases the memory of the value.
func (r *Result) Close() {
	if r.owner != nil {
		r.owner.Close()
	}
}

// Cost returns the statistics in the form of a fragment's response.
func (r *Result) Cost() partial.Cost { return CostOf(r.Stats.Samples) }

// AddCost adds to the statistics. The peak is the higher of the two.
func (r *Result) AddCost(c partial.Cost) {
	s := r.Stats.Samples
	s.TotalSeries += c.Series
	s.TotalSamples += c.Samples
	s.SamplesRead += c.SamplesRead
	s.UpdatePeak(int(c.Peak))
}

// CostOf converts statistics to the form of a fragment's response.
func CostOf(s *stats.QuerySamples) partial.Cost {
	return partial.Cost{Series: s.TotalSeries, Samples: s.TotalSamples, SamplesRead: s.SamplesRead, Peak: int64(s.PeakSamples)}
}

// SetColumnar sets r to a result of the columnar engine that has evaluated q.
func (r *Result) SetColumnar(q *Query, columnar *exec.Result) {
	r.Value = columnar.Value
	r.Warnings = columnar.Notes.Merge(notes.Decode(q.Source.Notes))
	r.Stats.Samples = columnar.Stats
	r.Order = columnar.Order
	r.Tied = columnar.Tied
	if columnar.InPart {
		r.Engine = Prometheus
	}
}
