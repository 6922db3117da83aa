package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// TestOrders: selections are in order of labels while series come, move on to blocks and go, and
// while many other selections are made; the memory that this takes is bounded.
func TestOrders(t *testing.T) {
	f := newFixture(t, Options{})
	rng := rand.New(rand.NewPCG(1, 1))
	everything := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	inOrder := func(req *model.SelectRequest) {
		t.Helper()
		sel, err := f.Select(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		defer sel.Close()
		if !slices.IsSortedFunc(sel.Series, func(a, b model.Series) int { return labels.Compare(a.Labels(), b.Labels()) }) {
			t.Errorf("%d series are not in order", len(sel.Series))
		}
	}
	for round := range 12 {
		for range 100 {
			ls := labels.FromStrings("__name__", fmt.Sprint("m", rng.IntN(3)), "i", fmt.Sprint(rng.IntN(500)))
			f.append(floats(ls, []int64{start.UnixMilli() + int64(round)}, []float64{1}))
		}
		if round%4 == 3 {
			f.flush()
		}
		for range 2 {
			inOrder(everything)
			inOrder(&model.SelectRequest{MinT: start.UnixMilli() + rng.Int64N(12), MaxT: math.MaxInt64})
		}
	}
	x := f.orders.mu.used.Front().Value.(*order)
	if len(x.at) <= fewOrdered || x.bytes > f.orders.mu.bytes {
		t.Fatalf("the order of series is not remembered: %v", x)
	}
	for i := range 16 {
		f.orders.put(&order{key: fmt.Sprint(i), bytes: f.orders.maxBytes / 8})
	}
	if f.orders.mu.bytes != f.orders.maxBytes || len(f.orders.mu.of) != 8 || f.orders.mu.used.Len() != 8 {
		t.Errorf("%d bytes in %d orders", f.orders.mu.bytes, len(f.orders.mu.of))
	}
	inOrder(everything)
}

// TestRepeatedSelections compares repeated selections, which reuse memory and their order, with ordinary ones while series
// appear, are flushed and leave the head.
func TestRepeatedSelections(t *testing.T) {
	f := newFixture(t, Options{Shards: 2})
	keys := func(req model.SelectRequest, repeated bool) (all []string) {
		t.Helper()
		req.Repeated = repeated
		streams, err := f.Reader().SelectStreams(t.Context(), []*model.SelectRequest{&req}, model.StreamOptions{})
		require.NoError(t, err)
		defer model.CloseStreams(streams)
		require.NoError(t, streams[0].Each(t.Context(), &req, func(list []model.Series) {
			for _, s := range list {
				key := s.Key()
				require.Equal(t, model.Fingerprint(key), s.Fingerprint())
				var c model.Columns
				require.NoError(t, s.Read(&c))
				all = append(all, fmt.Sprint(s.Labels(), c.T))
			}
		}))
		return all
	}
	for round := range 16 {
		now := start.Add(time.Duration(round) * time.Minute)
		f.append(pods("m", 7*round, 7*round+400, now))
		if round%3 == 2 {
			f.flush()
			require.NoError(t, f.Maintain(t.Context()))
		}
		req := model.SelectRequest{MinT: now.Add(-2 * time.Minute).UnixMilli(), MaxT: now.UnixMilli()}
		first, second := keys(req, true), keys(req, true)
		want := keys(req, false)
		require.GreaterOrEqual(t, len(want), 400)
		require.Equal(t, want, first, "round %d", round)
		require.Equal(t, want, second, "round %d", round)
		require.True(t, slices.IsSorted(want), "round %d", round)
	}
}

// countedKey is a series that counts the calls of Key.
type countedKey struct {
	model.Series
	key   []byte
	calls *int
}

func (s countedKey) Key() []byte {
	*s.calls++
	return s.key
}

func (s countedKey) KeyCursor() model.KeyCursor { return model.NewKeyCursor(s.Key()) }

func (s countedKey) Fingerprint() uint64 { return model.Fingerprint(s.key) }

func TestUpdateOrderReadsFewKeys(t *testing.T) {
	var all []model.Series
	var sorted []uint64
	calls := 0
	for i := range 2000 {
		key := model.AppendKey(nil, labels.FromStrings("pod", fmt.Sprintf("%04d", i)))
		added, ended := i%400 == 0 || i == 1999, i%7 == 3
		if !added {
			sorted = append(sorted, model.Fingerprint(key))
		}
		if !ended {
			all = append(all, countedKey{key: key, calls: &calls})
		}
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	got := updateOrder(sorted, all)
	require.Less(t, calls, 150, "keys that were read to insert six series")
	require.Equal(t, model.Order(all), got)
}

// TestSelectionsKeepKeysPacked checks that selecting, sorting and reading the series of the head allocates no key.
func TestSelectionsKeepKeysPacked(t *testing.T) {
	const series = 4000
	f := newFixture(t, Options{Shards: 2})
	f.append(pods("m", 0, series, start))

	var c model.Columns
	windows := &model.Windows{First: start.UnixMilli(), Width: 1, Count: 1, Need: model.NeedLast}
	allocations := testing.AllocsPerRun(1, func() {
		f.orders.resize(0) // so that the series are sorted again
		req := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
		sel, err := f.Select(t.Context(), req)
		require.NoError(t, err)
		defer sel.Close()

		require.Len(t, sel.Series, series)
		for _, s := range sel.Series {
			c.Reset()
			cursor := s.KeyCursor()
			err := s.ReadWindows(&c, windows)
			if err != nil || len(c.T) != 1 || cursor.Next() == "" {
				t.Fatalf("%s has %d samples: %v", s.Labels(), len(c.T), err)
			}
		}
	})
	require.Less(t, allocations, float64(series/2))
}
