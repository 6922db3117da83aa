package slo

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/internal/cache"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// historyWait is how long after the start of a measurement the list waits for it.
	historyWait = 3 * time.Second
	// maxMeasurements is the maximum number of concurrent measurements.
	maxMeasurements = 4
	// retryFactor times the duration of a failed measurement is the pause before the next, up to notesLife.
	retryFactor = 10
	// staleHistoryLife is how long an expired result can be shown while the next measurement runs.
	staleHistoryLife = time.Hour
)

// historyResult is the outcome of a measurement.
type historyResult struct {
	history *windowHistory // nil after an error
	err     error
	expires time.Time
}

// measurement is one run of the queries for the history of an SLO.
type measurement struct {
	started  time.Time
	previous *historyResult // nil if there is none
	done     chan struct{}
	result   *historyResult // set before done is closed
}

// finished returns the result, or nil if the measurement is running.
func (m *measurement) finished() *historyResult {
	select {
	case <-m.done:
		return m.result
	default:
		return nil
	}
}

// historyCache runs measurements in the background and keeps their results. A measurement reads the whole window of
// an SLO, so it continues when no request waits for it.
type historyCache struct {
	clock  clock.Clock
	runner *cache.Cache // limits and cancels the measurements, and stores nothing
	wg     sync.WaitGroup
	mu     sync.Mutex
	latest map[string]*measurement
}

func newHistoryCache(c clock.Clock) (*historyCache, error) {
	runner, err := cache.New(&cache.Options{Name: "slo_history", Life: -1, MaxRunning: maxMeasurements, Clock: c})
	if err != nil {
		return nil, err
	}
	return &historyCache{clock: c, runner: runner, latest: map[string]*measurement{}}, nil
}

// start returns the measurement for a key. It starts one unless one is running or has a current result.
func (h *historyCache) start(key string, measure historyQuery) *measurement {
	now := h.clock.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.latest[key]; m != nil {
		if result := m.finished(); result == nil || now.Before(result.expires) {
			return m
		}
	}
	maps.DeleteFunc(h.latest, func(_ string, m *measurement) bool {
		result := m.finished()
		return result != nil && now.Sub(result.expires) > staleHistoryLife
	})
	m := &measurement{started: now, done: make(chan struct{})}
	if expired := h.latest[key]; expired != nil {
		m.previous = expired.finished()
	}
	h.latest[key] = m
	h.wg.Go(func() { h.run(key, m, measure) })
	return m
}

func (h *historyCache) run(key string, m *measurement, measure historyQuery) {
	defer close(m.done)
	result := &historyResult{}
	_, result.err = h.runner.Get(context.Background(), []byte(key), func(ctx context.Context) (_ []byte, err error) {
		result.history, err = measure(ctx)
		return nil, err
	})
	now := h.clock.Now()
	life := notesLife
	if result.err != nil {
		life = min(life, retryFactor*now.Sub(m.started))
	}
	result.expires = now.Add(life)
	m.result = result
}

// await returns the result of a measurement. If that takes longer than historyWait, it returns the previous result or nil.
func (h *historyCache) await(ctx context.Context, m *measurement) *historyResult {
	if remaining := historyWait - h.clock.Now().Sub(m.started); remaining > 0 {
		timeout, stop := h.clock.After(remaining)
		defer stop()
		select {
		case <-m.done:
		case <-timeout:
		case <-ctx.Done():
		}
	}
	if result := m.finished(); result != nil {
		return result
	}
	return m.previous
}

// close cancels the measurements and waits for them. It must not be called concurrently with start.
func (h *historyCache) close() error {
	err := h.runner.Close()
	h.wg.Wait()
	return err
}
