package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestSelectSharded: both forms of a selection have the same series with the same samples, from
// blocks and head, and the other form says of each shard which entry it shows.
func TestSelectSharded(t *testing.T) {
	f := newFixture(t, Options{})
	rng := rand.New(rand.NewPCG(1, 1))
	for round := range 6 {
		for range 40 {
			ls := labels.FromStrings("__name__", fmt.Sprint("m", rng.IntN(3)), "i", fmt.Sprint(rng.IntN(60)))
			var ts []int64
			for range 1 + rng.IntN(50) {
				ts = append(ts, start.UnixMilli()+rng.Int64N(1000))
			}
			vs := make([]float64, len(ts))
			for i := range vs {
				vs[i] = rng.Float64()
			}
			f.append(floats(ls, ts, vs))
		}
		if round%2 == 0 {
			f.flush()
		}
		some := &model.SelectRequest{MinT: start.UnixMilli() + 100, MaxT: start.UnixMilli() + 300,
			Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, "__name__", "m1")}}
		f.sameSharded([]*model.SelectRequest{some, {MinT: math.MinInt64, MaxT: math.MaxInt64}})
	}
	if _, err := f.SelectSharded(t.Context(), []*model.SelectRequest{{MaxT: math.MaxInt64, MaxSeries: 5}}); err == nil {
		t.Error("the limit of series does not hold")
	}
}

func (f *fixture) sameSharded(reqs []*model.SelectRequest) {
	f.t.Helper()
	sels, err := f.SelectAll(f.t.Context(), reqs)
	if err != nil {
		f.t.Fatal(err)
	}
	defer model.CloseAll(sels)
	sharded, err := f.SelectSharded(f.t.Context(), reqs)
	if err != nil {
		f.t.Fatal(err)
	}
	read := func(s model.Series) model.Columns {
		var c model.Columns
		if err := s.Read(&c); err != nil {
			f.t.Fatal(err)
		}
		return c
	}
	for i, sel := range sels {
		want := map[string]model.Columns{}
		for k, s := range sel.Series {
			if want[string(model.AppendKey(nil, s.Labels()))] = read(s); k > 0 && labels.Compare(sel.Series[k-1].Labels(), s.Labels()) >= 0 {
				f.t.Fatalf("%s is before %s", sel.Series[k-1].Labels(), s.Labels())
			}
		}
		if n := sharded[i].Len(); n != len(want) || n == 0 {
			f.t.Fatalf("%d series by shard, want %d", n, len(want))
		}
		for _, part := range sharded[i].Shards {
			if got := f.shards()[part.Shard].Applied(); got != part.Applied {
				f.t.Errorf("shard %d: entry %d, want %d", part.Shard, part.Applied, got)
			}
			for _, s := range part.Series {
				if got := read(s); !reflect.DeepEqual(got, want[string(s.Key())]) || s.Labels().String() != model.KeyLabels(s.Key()).String() {
					f.t.Errorf("%s differs", s.Labels())
				}
			}
		}
		sharded[i].Close()
	}
}
