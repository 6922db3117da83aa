package promdata

import (
	"context"
	"log/slog"
	"math"

	"github.com/prometheus/prometheus/tsdb/record"
)

// period implements transfer.Part.Period. Out-of-order samples can be older than the newest block, so it searches
// their log. It ignores corruption, which read reports.
func (l *log) period(ctx context.Context) (minT, maxT int64) {
	minT = l.minT
	scan := &log{decoder: record.NewDecoder(nil, slog.New(slog.DiscardHandler))}
	files, _ := l.segments()
	for _, s := range files {
		if !s.late {
			continue
		}
		_ = scan.replay(ctx, s, func(rec []byte) error { // It fails only if the import is canceled.
			minT = min(minT, scan.oldestIn(rec))
			return nil
		})
	}
	return minT, math.MaxInt64
}

// oldestIn returns the time of the oldest readable sample of a record, or math.MaxInt64 if it has none.
func (l *log) oldestIn(rec []byte) int64 {
	oldest := int64(math.MaxInt64)
	switch l.decoder.Type(rec) {
	case record.Samples, record.SamplesV2:
		list, _ := l.decoder.Samples(rec, nil)
		for _, s := range list {
			oldest = min(oldest, s.T)
		}
	case record.HistogramSamples, record.CustomBucketsHistogramSamples, record.HistogramSamplesV2:
		list, _ := l.decoder.HistogramSamples(rec, nil)
		for _, s := range list {
			oldest = min(oldest, s.T)
		}
	case record.FloatHistogramSamples, record.CustomBucketsFloatHistogramSamples, record.FloatHistogramSamplesV2:
		list, _ := l.decoder.FloatHistogramSamples(rec, nil)
		for _, s := range list {
			oldest = min(oldest, s.T)
		}
	}
	return oldest
}
