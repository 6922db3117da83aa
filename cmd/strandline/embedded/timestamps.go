package embedded

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// pendingSample is a sample of a call of Write.
type pendingSample struct {
	key      []byte
	t        int64 // in milliseconds; not valid until it is assigned, unless hasTime is set
	hasTime  bool  // the caller has set it
	value    float64
	collides bool // it would replace another sample, although the caller has not set its time
}

// timestamper gives the current time to samples without one, and detects those that would replace another sample. It
// remembers the series of only one millisecond. It is safe for concurrent use.
type timestamper struct {
	now     func() time.Time
	storage model.Reader

	mu struct {
		sync.Mutex
		current int64           // the last result of now, in milliseconds
		series  map[uint64]bool // the fingerprints of the series that have a sample at current
		// repeatsUntil is the highest time from which the clock has been set back, in milliseconds.
		repeatsUntil int64
	}
}

// assign gives the current time to the samples without one, or marks them as colliding.
func (ts *timestamper) assign(ctx context.Context, samples []pendingSample) error {
	now, isRepeated := ts.claim(samples)

	for i := range samples {
		s := &samples[i]
		if s.hasTime || s.collides {
			continue
		}
		s.t = now

		// Only the storage has the samples from before the clock was set back.
		if isRepeated {
			var err error
			if s.collides, err = ts.isStored(ctx, model.KeyLabels(s.key), now); err != nil {
				return err
			}
		}
	}
	return nil
}

// claim reads the clock, and records the series of the samples at that time. It marks the samples without a time whose
// series is already recorded. isRepeated reports whether the clock may have shown the time before.
func (ts *timestamper) claim(samples []pendingSample) (now int64, isRepeated bool) {
	// The clock is read with the lock, so that no call uses a millisecond whose series have been forgotten.
	ts.mu.Lock()
	defer ts.mu.Unlock()

	now = ts.now().UnixMilli()
	if now < ts.mu.current {
		ts.mu.repeatsUntil = max(ts.mu.repeatsUntil, ts.mu.current)
	}
	if now != ts.mu.current || ts.mu.series == nil {
		ts.mu.current = now
		ts.mu.series = map[uint64]bool{}
	}

	for i := range samples {
		s := &samples[i]
		if s.hasTime && s.t != now {
			continue
		}
		series := model.Fingerprint(s.key)
		s.collides = !s.hasTime && ts.mu.series[series]
		ts.mu.series[series] = true
	}
	return now, now <= ts.mu.repeatsUntil
}

// isStored reports whether the storage has a sample of a series at time t, in milliseconds.
func (ts *timestamper) isStored(ctx context.Context, series labels.Labels, t int64) (bool, error) {
	request := &model.SelectRequest{MinT: t, MaxT: t}
	series.Range(func(l labels.Label) {
		request.Matchers = append(request.Matchers, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
	})
	selection, err := model.Select(ctx, ts.storage, request)
	if err != nil {
		return false, err
	}
	defer selection.Close()

	for _, s := range selection.Series {
		if labels.Equal(s.Labels(), series) { // The matchers also select series with more labels.
			var columns model.Columns
			err := s.Read(&columns)
			return slices.Contains(columns.T, t), err
		}
	}
	return false, nil
}
