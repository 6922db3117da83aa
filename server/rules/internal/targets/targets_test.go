package targets

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	interval = 15 * time.Second
	grace    = 10 * time.Minute
	never    = time.Duration(math.MaxInt64)
)

// delivery returns when the sample of a time arrives, or never.
type delivery func(at time.Duration) time.Duration

func lateBy(lag time.Duration) delivery {
	return func(at time.Duration) time.Duration { return at + lag }
}

// paused delivers the samples of a period at another time.
func paused(from, to, arrival time.Duration) delivery {
	return func(at time.Duration) time.Duration {
		if at >= from && at < to {
			return arrival
		}
		return at
	}
}

type simulatedTarget struct {
	labels  labels.Labels
	deliver delivery
	endsAt  time.Duration // the time of a stale marker, or 0
}

// world has targets that are scraped from the time 0.
type world struct {
	clock   *clock.Manual
	tracker *Tracker
	targets []simulatedTarget
	err     error
}

func epoch() time.Time { return time.Unix(1e9, 0) }

func defaultLabels() labels.Labels { return labels.FromStrings("job", "j") }

// newWorld starts a Tracker at a time.
func newWorld(start time.Duration, targets ...simulatedTarget) *world {
	for i := range targets {
		if targets[i].labels.IsEmpty() {
			targets[i].labels = defaultLabels()
		}
	}

	w := &world{clock: clock.NewManual(epoch().Add(start)), targets: targets}
	w.tracker = New(Options{Select: w.selectUp, Grace: grace, Clock: w.clock, Logger: slog.New(slog.DiscardHandler)})
	return w
}

func (w *world) now() time.Duration { return w.clock.Now().Sub(epoch()) }

func (w *world) selectUp(_ context.Context, _ []*labels.Matcher, from, _ time.Time, f func(storage.Series) error) error {
	for _, target := range w.targets {
		var times []int64
		var values []float64
		for at := time.Duration(0); at <= w.now() && (target.endsAt == 0 || at <= target.endsAt); at += interval {
			if target.deliver(at) > w.now() || epoch().Add(at).Before(from) {
				continue
			}
			times = append(times, epoch().Add(at).UnixMilli())
			values = append(values, 1)
			if at == target.endsAt && at > 0 {
				values[len(values)-1] = math.Float64frombits(value.StaleNaN)
			}
		}

		series := &storage.SeriesEntry{Lset: target.labels, SampleIteratorFn: storage.MockSeries(nil, times, values, nil).Iterator}
		if err := f(series); err != nil {
			return err
		}
	}
	return w.err
}

// runUntil reads every five seconds, and returns the last table.
func (w *world) runUntil(end time.Duration) (table *Table) {
	for w.now() < end {
		w.clock.Advance(5 * time.Second)
		table = w.tracker.Current(context.Background())
	}
	return table
}

func TestSilence(t *testing.T) {
	const m = time.Minute
	// Each character is the state after another 30 seconds: # is silent, ? is briefly overdue, and . is current.
	for name, c := range map[string]struct {
		target               simulatedTarget
		start, window, delay time.Duration
		want                 string
	}{
		"prompt":                  {target: simulatedTarget{deliver: lateBy(0)}, want: "........"},
		"cut off":                 {target: simulatedTarget{deliver: paused(m, 3*m, 3*m)}, want: "..####...."},
		"cut off within offset":   {target: simulatedTarget{deliver: paused(m, 3*m, 3*m)}, delay: 5 * m, want: "...................."},
		"down":                    {target: simulatedTarget{deliver: paused(m, 3*m, never)}, window: 2 * m, want: "..#######..."},
		"down within a range":     {target: simulatedTarget{deliver: paused(m, 2*m, never)}, window: 4 * m, want: "..##.....##..."},
		"dead":                    {target: simulatedTarget{deliver: paused(m, never, never)}, want: "..###################..."},
		"ended by a stale marker": {target: simulatedTarget{deliver: lateBy(0), endsAt: m}, want: "........"},
		"one slow scrape":         {target: simulatedTarget{deliver: paused(105*time.Second, 121*time.Second, 121*time.Second)}, delay: 5 * time.Second, want: "...?...."},
		"always late":             {target: simulatedTarget{deliver: lateBy(5 * m)}, start: 10 * m, want: "##......................"},
		"dead before the start":   {target: simulatedTarget{deliver: paused(m, never, never)}, start: 9 * m, want: "###..."},
		"late from now on": {
			target: simulatedTarget{deliver: func(at time.Duration) time.Duration { return at + min(at/(3*m), 1)*2*m }},
			want:   "......###################???.......",
		},
		"always late, and then cut off": {
			target: simulatedTarget{deliver: func(at time.Duration) time.Duration { return paused(9*m, 11*m, 11*m)(at + 5*m) }},
			start:  6 * m,
			want:   "##....####....",
		},
	} {
		w := newWorld(c.start, c.target)
		var got strings.Builder
		for range c.want {
			table := w.runUntil(w.now() + 30*time.Second)
			q := Query{At: w.clock.Now().Add(-c.delay), Range: inputs.Range{Length: c.window}, Delay: c.delay}
			switch status := table.StatusOf(defaultLabels(), q); {
			case status.Silent == nil:
				got.WriteByte('.')
			case status.Silence.Kind == Due:
				got.WriteByte('?')
			default:
				got.WriteByte('#')
			}
		}
		if got.String() != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got.String(), c.want)
		}
	}
}

func TestTargetOfASeries(t *testing.T) {
	parse := func(text string) labels.Labels { return labels.FromStrings(strings.Fields(text)...) }
	dead := paused(time.Minute, never, never)
	w := newWorld(0,
		simulatedTarget{labels: parse("cluster a job ksm instance k namespace monitoring"), deliver: dead},
		simulatedTarget{labels: parse("cluster a job node instance n"), deliver: dead},
		simulatedTarget{labels: parse("cluster b job ksm instance k namespace monitoring"), deliver: lateBy(0)},
		simulatedTarget{labels: parse("job node instance n"), deliver: lateBy(0)},
		simulatedTarget{labels: parse("job node instance n device sda mode ro team other"), deliver: lateBy(0)},
		simulatedTarget{labels: parse("team other"), deliver: dead},
		simulatedTarget{labels: parse("cluster b job db instance d pod old"), deliver: dead},
		simulatedTarget{labels: parse("cluster b job db instance d pod new"), deliver: lateBy(0)},
	)
	table := w.runUntil(3 * time.Minute)

	for series, want := range map[string]string{
		"cluster a job ksm instance k namespace shop":      `{cluster="a", instance="k", job="ksm", namespace="monitoring"}`,
		"cluster b job ksm instance k namespace shop":      "",
		"cluster a job node instance n":                    `{cluster="a", instance="n", job="node"}`,
		"cluster a job node instance n device sda mode ro": `{cluster="a", instance="n", job="node"}`,
		"cluster b":                                     "",
		"job node instance n":                           "",
		"cluster a job pushed instance p":               "",
		"cluster b job db instance d pod old":           `{cluster="b", instance="d", job="db", pod="old"}`,
		"cluster b job db instance d pod new":           "",
		"cluster b job db instance d pod of-some-other": "",
	} {
		got := ""
		if target := table.StatusOf(parse(series), Query{At: w.clock.Now()}).Silent; target != nil {
			got = target.Labels().String()
		}
		require.Equal(t, want, got, series)
	}
}

func TestFailedReadKeepsThePreviousTable(t *testing.T) {
	w := newWorld(0, simulatedTarget{deliver: paused(time.Minute, never, never)})
	before := w.runUntil(2 * time.Minute)
	w.err = errors.New("no quorum")
	require.Same(t, before, w.runUntil(3*time.Minute))
	require.NotNil(t, before.StatusOf(defaultLabels(), Query{At: w.clock.Now()}).Silent)
}

//tier:long
func TestTableIsIncompleteAboveTheLimit(t *testing.T) {
	for count, isComplete := range map[int]bool{maxTargets: true, maxTargets + 1: false} {
		now := epoch()
		samples := storage.MockSeries(nil, []int64{now.UnixMilli()}, []float64{1}, nil).Iterator
		selectUp := func(_ context.Context, _ []*labels.Matcher, _, _ time.Time, f func(storage.Series) error) (err error) {
			for i := 0; i < count && err == nil; i++ {
				err = f(&storage.SeriesEntry{Lset: labels.FromStrings("instance", strconv.Itoa(i)), SampleIteratorFn: samples})
			}
			return err
		}

		table := New(Options{Select: selectUp, Grace: grace, Clock: clock.NewManual(now), Logger: slog.New(slog.DiscardHandler)}).Current(t.Context())
		require.True(t, table.IsCurrent(now))
		require.Equal(t, isComplete, table.IsComplete(now))
	}
}
