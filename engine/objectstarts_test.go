package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestTieredDeltasKeepStartTimestamps reads constant deltas, whose chunk statistics look like those of
// an idle counter, from the object store.
func TestTieredDeltasKeepStartTimestamps(t *testing.T) {
	t.Run("only deltas", func(t *testing.T) { checkTieredDeltas(t, tierSamples) })
	t.Run("followed by samples without start timestamps", func(t *testing.T) { checkTieredDeltas(t, 3) })
}

func checkTieredDeltas(t *testing.T, deltas int) {
	synctest.Test(t, func(t *testing.T) {
		s, hour := newTierServer(t), time.Hour.Milliseconds()
		defer func() { s.must(s.Close()) }()
		b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "deltas")), To: tierSamples}}}
		for i := range int64(tierSamples) {
			b.T = append(b.T, s.start+i*hour)
			b.ST = append(b.ST, s.start+(i-1)*hour)
			b.V = append(b.V, 50)
		}
		clear(b.ST[deltas:])
		_, err := s.Append(t.Context(), b)
		s.must(err)
		s.must(s.Flush(t.Context()))
		s.awaitTiered()
		w := model.Windows{First: s.start + tierSamples*hour, Width: (tierSamples + 1) * hour, Count: 1, Need: model.NeedCounter}
		sel, err := s.Select(t.Context(), &model.SelectRequest{MinT: w.First - w.Width + 1, MaxT: w.First,
			Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "deltas")}})
		s.must(err)
		defer sel.Close()
		wanted := map[model.Starts]int{model.NoStarts: 0, model.AllStarts: tierSamples}
		if deltas == tierSamples { // Otherwise, the newest chunk gives no reason to download others.
			wanted[model.CounterStarts] = tierSamples
		}
		for starts, want := range wanted {
			c := model.Columns{Context: t.Context()}
			w.Starts = starts
			s.must(sel.Series[0].ReadWindows(&c, &w))
			if len(c.ST) != want {
				t.Errorf("a read with Starts %d returned %d start timestamps, want %d", starts, len(c.ST), want)
			}
		}
	})
}
