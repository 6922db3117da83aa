package arrival

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

func newClock() *clock.Manual { return clock.NewManual(time.Unix(1_700_000_000, 0)) }

func groupOf(id uint64, within *scope.Scope, ms ...*labels.Matcher) Group {
	return Group{ID: id, Schedule: Schedule{Slot: time.Unix(0, 0), Interval: 10 * time.Second}, Selectors: []Selector{{Matchers: ms, Scope: within, Reach: time.Minute}}}
}

func TestIndexEqualsMatchers(t *testing.T) {
	names := []string{"A", "__name__", "job"}
	values := []string{"", "a", "b", "a|b", ".+"}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 1))
		matcher := func() *labels.Matcher {
			return labels.MustNewMatcher(labels.MatchType(r.IntN(4)), names[r.IntN(len(names))], values[r.IntN(len(values))])
		}
		var groups []Group
		for id := range uint64(20) {
			var within *scope.Scope
			if id%2 == 0 {
				within = scope.New([]*labels.Matcher{matcher()})
			}
			groups = append(groups, groupOf(id+1, within, matcher(), matcher()))
		}
		c := newClock()
		tracker := New("", c)
		tracker.Watch(groups)
		var key []byte // unsorted, and with empty values
		series := labels.NewBuilder(labels.EmptyLabels())
		for _, i := range r.Perm(len(names)) {
			v := values[r.IntN(3)]
			key = model.AppendKeyLabel(key, names[i], v)
			series.Set(names[i], v)
		}
		b := &model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{c.Now().UnixMilli() - 1000}, V: []float64{1}}
		tracker.Observe(b, nil, Source{}, time.Time{})
		for _, g := range groups {
			s := g.Selectors[0]
			want := labels.Selector(s.Matchers).Matches(series.Labels()) && s.Scope.Matches(series.Labels())
			require.Equal(t, want, tracker.Wait(g.ID) > 0, "%v within %v for %v", s.Matchers, s.Scope, series.Labels())
		}
	}
}

func TestWait(t *testing.T) {
	const last = 9 // of the writes, which are a minute apart
	for name, c := range map[string]struct {
		lag   func(write int) time.Duration
		value float64
		want  time.Duration // 50 seconds after the last write
	}{
		"default queues":        {lag: func(int) time.Duration { return 5 * time.Second }, want: 7250 * time.Millisecond},
		"a recurring delay":     {lag: func(int) time.Duration { return 40 * time.Second }, want: 51 * time.Second},
		"one backlog":           {lag: func(i int) time.Duration { return time.Duration(i/last) * time.Hour }},
		"a clock that is ahead": {lag: func(int) time.Duration { return -time.Minute }},
		"the same old sample":   {lag: func(i int) time.Duration { return time.Hour + time.Duration(i)*time.Minute }},
		"stale markers":         {lag: func(int) time.Duration { return 40 * time.Second }, value: math.Float64frombits(value.StaleNaN)},
	} {
		now := newClock()
		receiver, owner := New("", now), New("", now)
		receiver.Watch([]Group{groupOf(1, nil)})
		owner.Watch([]Group{groupOf(1, nil)})
		for i := range last + 1 {
			now.Advance(10 * time.Second)
			var b model.Batch
			b.Add(labels.FromStrings("__name__", "up"), now.Now().Add(-c.lag(i)), c.value)
			receiver.Observe(&b, nil, Source{}, time.Time{})
			owner.Merge([]Report{receiver.Report(owner.Cursors())})
			owner.Expire()
			now.Advance(50 * time.Second)
		}
		require.Equal(t, c.want, owner.Wait(1), name)
		require.Empty(t, receiver.Report(owner.Cursors()).Groups, "an arrival is sent once")
		require.Empty(t, owner.Report(nil).Groups, "an arrival is not sent back")
	}
}

// The input serves as a journal, a report and a series key.
func FuzzTracker(f *testing.F) {
	f.Add([]byte(`{"from":1,"until":2,"groups":{"1":[{"at":1700000000000,"first":1,"wait":99999}]}}`))
	f.Add(model.AppendKeyLabel(nil, "job", "a"))
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, journalFile), data, 0o600))
		tracker := New(dir, newClock())
		tracker.Watch([]Group{groupOf(1, nil, labels.MustNewMatcher(labels.MatchEqual, "job", "a"))})
		var r Report
		if json.Unmarshal(data, &r) == nil {
			tracker.Merge([]Report{r})
		}
		tracker.Observe(&model.Batch{Series: []model.BatchSeries{{Key: data, To: 1}}, T: []int64{1}, V: []float64{1}}, nil, Source{}, time.Time{})
		require.InDelta(t, MaxWait/2, tracker.Wait(1), float64(MaxWait/2))
	})
}

// Each of 1,000 groups reads two of the series.
func BenchmarkObserve(b *testing.B) {
	c := newClock()
	var groups []Group
	var batch model.Batch
	for i := range uint64(1000) {
		job := fmt.Sprint("job", i)
		groups = append(groups, groupOf(i+1, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", "up"), labels.MustNewMatcher(labels.MatchEqual, "job", job)))
		batch.Add(labels.FromStrings("__name__", "up", "instance", "a", "job", job), c.Now(), 1)
		batch.Add(labels.FromStrings("__name__", "up", "instance", "b", "job", job), c.Now(), 1)
	}
	tracker := New("", c)
	tracker.Watch(groups)
	for b.Loop() {
		tracker.Observe(&batch, nil, Source{}, time.Time{})
	}
}
