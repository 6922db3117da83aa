package query

import (
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/annotate"
	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Trace is the execution tree of a query, or a subtree of it.
type Trace = exec.Trace

// Result is the result of a query. Its memory is reused after Close. Its points may be shared with the
// cache and must not be modified.
type Result struct {
	*promql.Result
	// Truncated reports that series were omitted because of QueryOptions.Limit.
	Truncated bool
	Stats     *stats.Statistics
	// Trace is the execution tree, if QueryOptions.Trace is set.
	Trace *Trace

	execution *execute.Result
	read      *budget.Read // charged for the value
	hit       *cache.Hit   // nil unless Value is an unmodified part of a cached entry
}

// Close releases the result's memory. The value must not be read afterwards.
func (r *Result) Close() {
	r.execution.Close()
	r.read.Close()
}

// Encoded returns the data that KeepEncoded has stored in this format for an identical result, or nil. The
// data must not be modified. Encoding a large result costs much more than finding it in the cache.
func (r *Result) Encoded(format string) []byte { return r.hit.Encoded(format) }

// KeepEncoded stores a copy of data, which must depend only on the format and on the result's value and
// warnings. It does nothing unless the result came from the cache, possibly with new steps. The copy counts towards
// the size of the cache, and is discarded when the result changes.
func (r *Result) KeepEncoded(format string, data []byte) { r.hit.KeepEncoded(format, data) }

// EstimateNotes returns the warnings and info annotations of the result that concern downsampled data, and
// the warnings about samples that may be deltas, about a period that only some shards have, and about stale pushes.
func (r *Result) EstimateNotes() (warnings, infos []string) {
	warnings, infos = downsampled.Notes(r.Warnings)
	for text := range r.Warnings {
		if deltas.IsWarning(text) || annotate.IsWarning(text) {
			warnings = append(warnings, text)
		}
	}
	slices.Sort(warnings)
	return warnings, infos
}

// Notes returns the result's warnings and info annotations as text, at most max of each.
func Notes(expr string, a annotations.Annotations, max int) (warnings, infos []string) {
	if len(a) == 0 { // AsStrings would allocate for max annotations.
		return []string{}, []string{}
	}
	return a.AsStrings(expr, max, max)
}

// truncate applies QueryOptions.Limit.
func (r *Result) truncate(limit int) {
	if limit <= 0 || countSeries(r.Value) <= limit {
		return
	}
	r.Truncated = true
	r.hit = nil
	switch v := r.Value.(type) {
	case promql.Matrix:
		r.Value = v[:limit]
	case promql.Vector:
		r.Value = v[:limit]
	}
}

func countSeries(v parser.Value) int {
	switch v := v.(type) {
	case promql.Vector:
		return len(v)
	case promql.Matrix:
		return len(v)
	}
	return 0
}

// chargeOnly changes the charge of a read to the size of its result and its parsed query. That includes points
// which are shared with the cache, because the result keeps them in memory if they are evicted.
func chargeOnly(read *budget.Read, res *promql.Result, parsed int64) error {
	size, _ := footprint.Value(res.Value)
	size += footprint.Annotations(res.Warnings)
	read.Release(read.Bytes() - int64(size) - parsed)
	return read.Reserve(int64(size) + parsed - read.Bytes())
}

// errLongLabel is for a result in which label_replace or label_join has made a value that labels.Labels cannot hold.
var errLongLabel = errors.New("the result contains a label of 16 MiB or more")

// checkLabels returns errLongLabel unless all labels of a result can be read. labels.Labels accepts a value of exactly 16 MiB,
// but stores a wrong length for it, and panics when it is read.
func checkLabels(v parser.Value) (err error) {
	defer func() {
		if recover() != nil {
			err = errLongLabel
		}
	}()
	read := func(ls labels.Labels) {
		if ls.ByteSize() > 1<<24 {
			ls.Range(func(labels.Label) {})
		}
	}
	switch v := v.(type) {
	case promql.Matrix:
		for i := range v {
			read(v[i].Metric)
		}
	case promql.Vector:
		for i := range v {
			read(v[i].Metric)
		}
	}
	return nil
}
