package model

import (
	"context"
	"fmt"
	"slices"
)

// HeaderHistory marks a write request as part of an import if it has any value. See WithHistory.
const HeaderHistory = "X-Strandline-History"

// ErrHistoryFull means that imported series must be flushed before more of them fit in memory. It wraps ErrOverloaded.
var ErrHistoryFull = fmt.Errorf("%w: the import must wait until earlier series are flushed to disk", ErrOverloaded)

type historyKey struct{}

// historyKind is the value of historyKey.
type historyKind int

const (
	unlimitedHistory historyKind = iota
	limitedHistory
)

// WithHistory returns a context for the writes of an import. A new series that has only old samples in such a write is
// historical: it counts against no series limit, and is evicted from memory within seconds after the import.
func WithHistory(ctx context.Context) context.Context {
	return context.WithValue(ctx, historyKey{}, unlimitedHistory)
}

// WithLimitedHistory is WithHistory for a client that must not exceed the limits per metric, per selector and per
// tenant. Its historical series are counted against these limits separately from the active series.
func WithLimitedHistory(ctx context.Context) context.Context {
	return context.WithValue(ctx, historyKey{}, limitedHistory)
}

// IsHistory reports whether a context is from WithHistory or WithLimitedHistory.
func IsHistory(ctx context.Context) bool { return ctx.Value(historyKey{}) != nil }

// IsLimitedHistory reports whether a context is from WithLimitedHistory.
func IsLimitedHistory(ctx context.Context) bool { return ctx.Value(historyKey{}) == limitedHistory }

// EndsBefore reports whether Series[i] is valid, and all its samples and exemplars are older than t (Unix milliseconds).
func (b *Batch) EndsBefore(i int, t int64) bool {
	if b.CheckSeries(i) != nil {
		return false
	}
	s := &b.Series[i]
	return !slices.ContainsFunc(b.T[s.From:s.To], func(at int64) bool { return at >= t }) &&
		!slices.ContainsFunc(b.Hist[s.HFrom:s.HTo], func(h HistogramSample) bool { return h.T >= t }) &&
		!slices.ContainsFunc(b.Exemplars[s.EFrom:s.ETo], func(e Exemplar) bool { return e.T >= t })
}
