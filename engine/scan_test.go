package engine

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// TestScanEqualsSelect scans an HA pair in a budget that is too small for a selection. The matches are scattered over
// blocks and the head, and their deduplication is pending.
//
//tier:long
func TestScanEqualsSelect(t *testing.T) {
	w := newRuleWorld(t, -1)
	for part := range 3 {
		w.flush()
		b := &model.Batch{}
		for i := part * 4000; i < 9000; i++ {
			ls := labels.FromStrings("__name__", "m", "replica", fmt.Sprint(i%2), "uid", fmt.Sprint(i/2), "zone", fmt.Sprint(i/2%5))
			b.Add(ls, start.Add(time.Duration(part)*time.Hour-20*oneDay), float64(i))
		}
		w.append(b)
	}
	w.must(w.proposeUpkeep(t.Context()))
	for _, m := range []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchEqual, "__name__", "m"),
		labels.MustNewMatcher(labels.MatchNotEqual, "zone", "3"),
		labels.MustNewMatcher(labels.MatchEqual, "replica", "1"),
		labels.MustNewMatcher(labels.MatchEqual, "uid", "4321"),
	} {
		want := map[string][]float64{}
		for name, c := range w.read(m) {
			want[name] = c.V
		}
		ctx, read := holdRead(t, 1<<20)
		req := &model.SelectRequest{MaxT: math.MaxInt64, Matchers: []*labels.Matcher{m}}
		w.must(w.Reader().Scan(ctx, req, func(s model.Series) error {
			var c model.Columns
			err := s.Read(&c)
			name := s.Labels().String()
			require.Equal(t, fmt.Sprint(want[name]), fmt.Sprint(c.V), name)
			delete(want, name)
			return err
		}))
		require.Zero(t, len(want), "missing series of %s", m)
		require.Zero(t, read.Bytes())
	}
}

// TestPreviewMemoryDoesNotGrowWithHistory compares stores of 1 and 8 blocks with different series.
//
//tier:long
func TestPreviewMemoryDoesNotGrowWithHistory(t *testing.T) {
	const perBlock = 10_000
	w := newRuleWorld(t, -1)
	var peaks []int64
	for block := range 8 {
		w.append(pods("m", block*perBlock, (block+1)*perBlock, start.Add(time.Duration(block-100)*oneDay)))
		w.flush()
		if block == 0 || block == 7 {
			effects, err := w.PreviewRetention(t.Context(), w.Reader(), oneDay, nil)
			require.NoError(t, err)
			require.Equal(t, (block+1)*perBlock, effects[0].Matched)
			require.EqualValues(t, (block+1)*perBlock, effects[0].Samples)
			peaks = append(peaks, w.Jobs().Totals(budget.JobRetentionPreview).PeakBytes)
		}
	}
	require.Positive(t, peaks[0])
	require.Less(t, peaks[1], peaks[0]*3/2)
}

// TestPeriodicWorkDoesNotReadHistory has old blocks that one rule keeps, while the cutoff of all other series advances.
func TestPeriodicWorkDoesNotReadHistory(t *testing.T) {
	ctx := t.Context()
	rule := keepRule("a", year)
	w := newRuleWorld(t, 10*oneDay, rule)
	w.write("a", 100*oneDay)
	w.append(&model.Batch{Metadata: []model.Metadata{{Metric: "m", Type: "gauge"}}})
	w.flush()
	w.after(time.Hour)
	lookups := func() uint64 {
		st := w.Stats().IndexCache
		return uint64(st.Hits + st.Misses)
	}
	w.restart(rule)
	before := lookups()
	w.clock.Advance(time.Hour)
	w.must(w.proposeUpkeep(ctx))
	require.Equal(t, before, lookups(), "retention")

	expireMetadata := w.metadataExpirer()
	measure := func() {
		w.must(expireMetadata(ctx))
		u, err := w.Usage(ctx, [][]*labels.Matcher{rule.Matchers})
		require.NoError(t, err)
		require.Positive(t, u.Bytes)
		values, err := w.LargestValues(ctx, "s", 10)
		require.NoError(t, err)
		require.Equal(t, "a", values[0].Name)
	}
	measure()
	require.Greater(t, lookups(), before)
	before = lookups()
	measure()
	require.Equal(t, before, lookups(), "usage and metadata")
	require.Len(t, w.meta.Metadata(""), 1)

	w.must(w.Delete(ctx, [][]*labels.Matcher{rule.Matchers}, math.MinInt64, math.MaxInt64))
	w.must(w.Purge(ctx, nil))
	u, err := w.Usage(ctx, [][]*labels.Matcher{rule.Matchers})
	require.NoError(t, err)
	require.Zero(t, u.Bytes)
	w.clock.Advance(inactiveMetadataInterval)
	w.must(expireMetadata(ctx))
	require.Empty(t, w.meta.Metadata(""))
}
