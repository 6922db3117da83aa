package downsampled

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
)

// Instant is the function name for an instant vector selector. For a range selector that is not the
// argument of a function, the name is empty.
const Instant = "instant selector"

// Fill returns what a function reads in place of dropped samples.
func Fill(function string) model.Fill {
	switch f := functions.Of(function); {
	case function == "":
		return model.FillNone
	case f.Has(functions.Sums):
		return model.FillSpread
	case f.Has(functions.Counter|functions.Increments) && f.Has(functions.Differences):
		return model.FillLinear
	}
	return model.FillPoint
}

// ErrNote is wrapped by every annotation of this package.
var ErrNote = errors.New("downsampled data")

// Notes returns the annotations of this package, sorted.
func Notes(all annotations.Annotations) (warnings, infos []string) {
	for text, note := range all {
		if errors.Is(note, ErrNote) && errors.Is(note, annotations.PromQLInfo) {
			infos = append(infos, text)
		} else if errors.Is(note, ErrNote) {
			warnings = append(warnings, text)
		}
	}
	slices.Sort(warnings)
	return warnings, infos
}

// ofGauge follows the name of a function that has read the estimates of a gauge.
const ofGauge = " of a gauge"

// ofIrregular follows the name of a function that has read the estimates of unevenly spaced samples.
const ofIrregular = " of irregular samples"

// warning returns the warning for a function that has read estimates, or "" if there is none.
func warning(function string, gauge bool) string {
	switch {
	case function == "":
		return "a range vector contains only the samples that were kept, which include the outliers; use a range query for unbiased values"
	case functions.Of(function).Has(functions.IndividualSamples):
		return function + " depends on the individual samples, so its result can be far from the original one; " +
			"query a later range, or preserve future results with a recording rule"
	case gauge && functions.Of(function).Has(functions.Counter|functions.Increments):
		return "a series decreases as often as a gauge, and not every decrease was kept, so the result of " + function +
			" can be far from the original one; use delta or deriv for gauges"
	}
	return ""
}

// Summary describes the downsampled data that a query has read. A nil Summary means none.
type Summary struct {
	Before   int64 // milliseconds; see model.Estimate
	warnings []string
	reads    []string // the functions that have read estimates, and again with ofGauge and ofIrregular if they apply
}

// Merge returns the summary of two evaluations.
func (s *Summary) Merge(other *Summary) *Summary {
	if s == nil {
		return other
	}
	if other == nil {
		return s
	}
	return &Summary{max(s.Before, other.Before), union(s.warnings, other.warnings), union(s.reads, other.reads)}
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// Annotate adds the annotations to notes, which may be nil, and returns the result.
func (s *Summary) Annotate(notes annotations.Annotations) annotations.Annotations {
	if s == nil {
		return notes
	}
	notes.Add(fmt.Errorf("%w: %w: samples before %s have a resolution of %s (1h if imported from 1h Thanos blocks), "+
		"and values in between are estimated", annotations.PromQLInfo, ErrNote,
		time.UnixMilli(s.Before).UTC().Format(time.RFC3339), commonmodel.Duration(model.DownsampleInterval*time.Millisecond)))
	for _, text := range s.warnings {
		notes.Add(fmt.Errorf("%w: %w: %s", annotations.PromQLWarning, ErrNote, text))
	}
	return notes
}

// readPrefix starts an annotation that only passes between nodes.
const readPrefix = "estimates were read for "

// Report is Annotate for a part of a query, whose annotations another node passes to ReadNote.
func (s *Summary) Report(notes annotations.Annotations) annotations.Annotations {
	if s == nil {
		return notes
	}
	for _, read := range s.reads {
		notes.Add(fmt.Errorf("%w: %w: %s%s", annotations.PromQLInfo, ErrNote, readPrefix, read))
	}
	return s.Annotate(notes)
}

// Recorder collects the Summary of an evaluation. A nil Recorder ignores all reads.
type Recorder struct {
	mu struct {
		sync.Mutex
		summary *Summary
	}
}

type contextKey struct{}

// WithRecorder returns a context that carries r through exec.Run and storage.Querier, which have no parameter for it.
func WithRecorder(ctx context.Context, r *Recorder) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// RecorderOf returns the Recorder of a context, or nil outside the evaluation of a query.
func RecorderOf(ctx context.Context) *Recorder {
	r, _ := ctx.Value(contextKey{}).(*Recorder)
	return r
}

// Read records the estimates that a function has read from one series.
func (r *Recorder) Read(function string, estimates []model.Estimate) {
	if r == nil || len(estimates) == 0 {
		return
	}
	s := &Summary{Before: estimates[len(estimates)-1].Before, reads: []string{function}}
	gauge := slices.ContainsFunc(estimates, func(e model.Estimate) bool { return e.Gauge })
	if gauge {
		s.reads = append(s.reads, function+ofGauge)
	}
	if slices.ContainsFunc(estimates, func(e model.Estimate) bool { return e.Irregular }) {
		s.reads = append(s.reads, function+ofIrregular)
	}
	if text := warning(function, gauge); text != "" {
		s.warnings = []string{text}
	}
	if slices.ContainsFunc(estimates, model.Estimate.Replaced) {
		s.warnings = append(s.warnings, "samples that were written after the downsampling have replaced estimates, as retries do; "+
			"if they were new, counts and sums are too low until all samples of those half hours are written again")
	}
	r.add(s)
}

// ReadNote records an annotation that Report created on another node. It returns false if text is not
// such an annotation.
func (r *Recorder) ReadNote(text string) bool {
	if r == nil {
		return false
	}
	if w, ok := strings.CutPrefix(text, fmt.Sprintf("%v: %v: ", annotations.PromQLWarning, ErrNote)); ok {
		r.add(&Summary{Before: math.MinInt64, warnings: []string{w}}) // the info annotation has the time
		return true
	}
	if read, ok := strings.CutPrefix(text, fmt.Sprintf("%v: %v: %s", annotations.PromQLInfo, ErrNote, readPrefix)); ok {
		r.add(&Summary{Before: math.MinInt64, reads: []string{read}})
		return true
	}
	rest, ok := strings.CutPrefix(text, fmt.Sprintf("%v: %v: samples before ", annotations.PromQLInfo, ErrNote))
	rest, _, _ = strings.Cut(rest, " ")
	before, err := time.Parse(time.RFC3339, rest)
	if !ok || err != nil {
		return false
	}
	r.add(&Summary{Before: before.UnixMilli()})
	return true
}

func (r *Recorder) add(s *Summary) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.summary = r.mu.summary.Merge(s)
}

// Summary returns what has been read so far.
func (r *Recorder) Summary() *Summary {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.summary
}
