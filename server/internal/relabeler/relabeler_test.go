package relabeler

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// everyAction has a rule with each action.
const everyAction = `
- {source_labels: [__name__], regex: 'debug_.*', action: drop}
- {source_labels: [job], regex: 'api|db|', action: keep}
- {source_labels: [b, job, user_id], separator: /, regex: '(?i)/DB/2+', action: drop}
- {target_label: site, replacement: fra}
- {source_labels: [a], target_label: b, action: dropequal}
- {source_labels: [job], target_label: job, action: keepequal}
- {source_labels: [instance], regex: '(.*):\d+', target_label: host}
- {source_labels: [__name__], regex: 'old_(.*)', target_label: __name__, replacement: 'new_$1'}
- {regex: 'user_.*', action: labeldrop}
- {regex: 'k8s_(.*)', action: labelmap}
- {source_labels: [a], target_label: a, action: uppercase}
- {source_labels: [job], target_label: job, action: lowercase}
- {source_labels: [instance], regex: '.+', target_label: shard, modulus: 3, action: hashmod}
- {regex: '[^z].*', action: labelkeep}
`

func parseRules(t testing.TB, text string) (rules []*relabel.Config) {
	require.NoError(t, yaml.Unmarshal([]byte(text), &rules))
	for _, rule := range rules {
		require.NoError(t, rule.Validate(commonmodel.UTF8Validation))
	}
	return rules
}

type fixture struct {
	*Relabeler
	t       testing.TB
	configs []*relabel.Config
	time    *clock.Manual
	logged  bytes.Buffer
}

func newFixture(t testing.TB, rules string) *fixture {
	f := &fixture{t: t, time: clock.NewManual(time.Unix(1_700_000_000, 0))}
	var err error
	f.Relabeler, err = New(slog.New(slog.NewTextHandler(&f.logged, nil)), nil)
	require.NoError(t, err)
	f.clock = f.time
	f.configs = parseRules(t, rules)
	f.Set(f.configs, 1<<20)
	return f
}

func unlimited(int64) error { return nil }

// stored relabels b and returns the keys that reach the storage, by the index of their first sample.
func (f *fixture) stored(b *model.Batch) map[int]string {
	keys := map[int]string{}
	_, _, err := f.relabelAndStore(f.t.Context(), b, unlimited, func(b *model.Batch) (model.AppendResult, error) {
		for _, s := range b.Series {
			keys[s.From] = string(s.Key)
		}
		return model.AppendResult{}, nil
	})
	assert.NoError(f.t, err)
	return keys
}

func batchOf(series ...labels.Labels) *model.Batch {
	b := &model.Batch{}
	for _, ls := range series {
		b.Add(ls, time.UnixMilli(1), 1)
	}
	return b
}

// requireLikePrometheus compares the result for each key with that of the relabel package.
func (f *fixture) requireLikePrometheus(b *model.Batch) {
	got := f.stored(b)
	for i, s := range b.Series {
		key, err := model.CanonicalKey(nil, s.Key)
		if err != nil {
			assert.Equal(f.t, string(s.Key), got[i], "the storage must see an invalid key")
			continue
		}
		lb := labels.NewBuilder(model.KeyLabels(key))
		if !relabel.ProcessBuilder(lb, f.configs...) || !lb.Labels().Has(nameLabel) {
			assert.NotContains(f.t, got, i)
			continue
		}
		key, _ = model.CanonicalKey(nil, []byte(got[i]))
		assert.Equal(f.t, lb.Labels().String(), model.KeyLabels(key).String())
	}
}

func TestMatchesPrometheus(t *testing.T) {
	f := newFixture(t, everyAction)
	var writers sync.WaitGroup
	for seed := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, 0))
		pick := func(values ...string) string { return values[rng.IntN(len(values))] }
		b := &model.Batch{}
		for i := range 1000 {
			pairs := [][2]string{{nameLabel, pick("up", "debug_x", "old_total")}, {"a", pick("x", "y", "Ü")}, {"b", pick("", "x")},
				{"instance", fmt.Sprint("h", rng.IntN(200), pick("", ":9100"))}, {"job", pick("api", "db", "", "web")},
				{"k8s_pod", pick("", "p", "p", "", strings.Repeat("p", 200+maxSearchedKey*(i%40/39)))}, {"user_id", pick("", "1", "22")}, {"zone", pick("", "eu")}}
			if i%4 == 0 {
				rng.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
			}
			var key []byte
			for _, p := range pairs {
				if p[1] != "" || i%3 == 0 {
					key = model.AppendKeyLabel(key, p[0], p[1])
				}
			}
			b.Series, b.T, b.V = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1}), append(b.T, 1), append(b.V, 1)
		}
		writers.Go(func() {
			f.requireLikePrometheus(b)
			f.requireLikePrometheus(b) // from the cache
		})
	}
	writers.Wait()
	require.LessOrEqual(t, testutil.ToFloat64(f.misses), 4000.0)
}

func FuzzKey(f *testing.F) {
	f.Add(model.AppendKey(nil, labels.FromStrings(nameLabel, "old_x", "a", "v", "instance", "h:1", "k8s_pod", "p", "user_id", "1")))
	f.Fuzz(func(t *testing.T, key []byte) {
		if len(key) <= 5000 { // Longer keys can exceed maxMappedLabels.
			newFixture(t, everyAction).requireLikePrometheus(&model.Batch{Series: []model.BatchSeries{{Key: key}}})
		}
	})
}

func TestResultRefersToOriginalBatch(t *testing.T) {
	f := newFixture(t, `
- {source_labels: [__name__], regex: dropped, action: drop}
- {source_labels: [__name__], regex: nameless, target_label: __name__, replacement: ''}
- {regex: id, action: labeldrop}`)
	b := batchOf(labels.FromStrings(nameLabel, "dropped"), labels.FromStrings(nameLabel, "old", "id", "1"),
		labels.FromStrings(nameLabel, "nameless"), labels.FromStrings(nameLabel, "kept"))
	b.Hist, b.Exemplars = []model.HistogramSample{{H: &histogram.Histogram{}}, {H: &histogram.Histogram{}}}, make([]model.Exemplar, 3)
	b.Series[0].HTo, b.Series[0].ETo = 1, 2
	b.Series[1].HFrom = 1
	b.Series[1].HTo = 2
	b.Series[1].EFrom = 2
	b.Series[1].ETo = 3
	b.Metadata = []model.Metadata{{Metric: "dropped"}, {Metric: "kept"}}
	original := fmt.Sprint(b)

	_, _, err := f.relabelAndStore(t.Context(), b, unlimited, func(*model.Batch) (model.AppendResult, error) { return model.AppendResult{}, model.ErrOverloaded })
	require.ErrorIs(t, err, model.ErrOverloaded)
	res, dropped, err := f.relabelAndStore(t.Context(), b, unlimited, func(got *model.Batch) (model.AppendResult, error) {
		want := []model.BatchSeries{b.Series[1], b.Series[3]}
		want[0].Key = model.AppendKey(nil, labels.FromStrings(nameLabel, "old"))
		require.Equal(t, &model.Batch{Series: want, T: b.T, V: b.V, Hist: b.Hist, Exemplars: b.Exemplars, Metadata: b.Metadata[1:]}, got)
		return model.AppendResult{Rejected: []model.Rejection{{Series: 0, Err: model.ErrTooOld}, {Series: 1, Err: model.ErrTooNew}},
			Undescribed: []model.MetadataRejection{{Metadata: 0, Err: model.ErrBadMetadata}}}, nil
	})
	require.NoError(t, err)
	require.Equal(t, original, fmt.Sprint(b))
	require.Equal(t, []model.Rejection{{Series: 1, Err: model.ErrTooOld}, {Series: 2, Err: errNoName}, {Series: 3, Err: model.ErrTooNew}}, res.Rejected)
	require.Equal(t, []model.MetadataRejection{{Metadata: 1, Err: model.ErrBadMetadata}}, res.Undescribed)
	require.Equal(t, Dropped{Samples: 1, Histograms: 1, Exemplars: 2}, dropped)
	require.Equal(t, 2.0, testutil.ToFloat64(f.dropped.WithLabelValues("1", "drop")), "the failed attempt does not count")
	require.Equal(t, 2.0, testutil.ToFloat64(f.changed.WithLabelValues("3", "labeldrop")))
}

func TestMetadataFollowsNameRules(t *testing.T) {
	f := newFixture(t, `
- {source_labels: [job], regex: api, action: keep}
- {source_labels: [__name__], regex: 'debug_.*|latency_bucket', action: drop}
- {source_labels: [__name__], regex: 'old_(bucket|sum|count|total)', target_label: __name__, replacement: 'new_$1'}
- {source_labels: [__name__], regex: 'a', target_label: __name__, replacement: 'b'}`)
	for _, c := range [][3]string{
		{"up", "gauge", "up"}, {"debug_x", "histogram", ""}, {"latency", "histogram", "latency"}, {"a", "gauge", "b"},
		{"old", "histogram", "new"}, {"old", "counter", "new"}, {"old_total", "counter", "new_total"}, {"old", "gauge", "old"},
	} {
		for range 2 {
			got := ""
			_, _, err := f.relabelAndStore(t.Context(), &model.Batch{Metadata: []model.Metadata{{Metric: c[0], Type: c[1]}}}, unlimited,
				func(b *model.Batch) (model.AppendResult, error) {
					got = b.Metadata[0].Metric
					return model.AppendResult{}, nil
				})
			require.NoError(t, err)
			require.Equal(t, c[2], got, c)
		}
	}
}

func TestCollisionsAreReported(t *testing.T) {
	f := newFixture(t, `[{regex: id, action: labeldrop}]`)
	series := func(name, id string) labels.Labels { return labels.FromStrings(nameLabel, name, "id", id) }
	f.stored(batchOf(series("a", "1"), series("a", "1"), series("b", "1")))
	require.Empty(t, f.logged.String(), "a repeated series is no collision")
	require.Len(t, f.stored(batchOf(series("c", "1"), series("c", "2"), series("c", ""))), 3)
	require.Equal(t, 2.0, testutil.ToFloat64(f.collisions))
	require.Contains(t, f.logged.String(), `stored_as="{__name__=\"c\"}"`)
}

func TestCollisionsAcrossBatches(t *testing.T) {
	f := newFixture(t, `[{regex: id, action: labeldrop}]`)
	merged := func(id string) int {
		ls := labels.FromStrings(nameLabel, "a", "id", id)
		_, dropped, err := f.relabelAndStore(t.Context(), batchOf(ls, ls), unlimited, func(*model.Batch) (model.AppendResult, error) { return model.AppendResult{}, nil })
		require.NoError(t, err)
		return dropped.Merged
	}
	require.Equal(t, []int{0, 2, 2, 0, 2}, []int{merged("1"), merged("2"), merged("3"), merged("1"), merged("2")})
	require.Equal(t, 2.0, testutil.ToFloat64(f.collisions))
	require.Contains(t, f.logged.String(), `id=\"2\"`)
}

func TestOriginsAreBounded(t *testing.T) {
	var o origins
	for i := range uint64(2*recentSeries + 1) {
		o.collides(i, i)
	}
	require.True(t, o.collides(1, recentSeries))
	require.False(t, o.collides(1, 0), "the oldest series are forgotten")
}

func TestReloadKeepsStateOfEqualRules(t *testing.T) {
	const rules = `[{source_labels: [__name__], regex: a, action: drop}]`
	f, b := newFixture(t, rules), batchOf(labels.FromStrings(nameLabel, "a"))
	require.Empty(t, f.stored(b))
	f.Set(parseRules(t, rules), 1<<20)
	require.Empty(t, f.stored(b))
	require.Equal(t, 1.0, testutil.ToFloat64(f.misses))
	require.Equal(t, 2.0, testutil.ToFloat64(f.dropped))
	f.Set(parseRules(t, strings.Replace(rules, "regex: a", "regex: b", 1)), 1<<20)
	require.Len(t, f.stored(b), 1)
	require.Zero(t, testutil.ToFloat64(f.dropped))
	f.Set(nil, 1<<20)
	require.Len(t, f.stored(b), 1)
	require.Zero(t, testutil.CollectAndCount(f.dropped))
}

// TestCacheSurvivesExplosion floods the cache with series that share an outcome, and with series that
// each have their own.
func TestCacheSurvivesExplosion(t *testing.T) {
	for _, rules := range []string{`[{regex: id, action: labeldrop}]`, `[{source_labels: [id], target_label: copy}]`} {
		f, next := newFixture(t, rules), 0
		const limit = 128 << 10
		f.Set(parseRules(t, rules), limit)
		generate := func(n int, label string) *model.Batch {
			b := &model.Batch{}
			for range n {
				next++
				b.Add(labels.FromStrings(nameLabel, "m", label, fmt.Sprint(next)), time.UnixMilli(1), 1)
			}
			return b
		}
		misses := func(b *model.Batch) int {
			before := testutil.ToFloat64(f.misses)
			f.stored(b)
			return int(testutil.ToFloat64(f.misses) - before)
		}
		known := generate(2000, "instance")
		require.Equal(t, 2000, misses(known))
		for range 8 {
			require.Zero(t, misses(known))
			f.stored(generate(5000, "id"))
			c := f.rules.Load().cache
			require.LessOrEqual(t, len(c.mu.slots)*slotBytes+c.mu.outcomeBytes, limit)
			f.time.Advance(31 * time.Second)
		}

		f.time.Advance((idleMinutes + 1) * time.Minute)
		replaced := generate(4000, "instance") // These fit only if the idle series are evicted.
		f.stored(replaced)
		f.stored(replaced)
		require.Zero(t, misses(replaced))
	}
}

func TestCostIsBounded(t *testing.T) {
	f := newFixture(t, `
- {source_labels: [long], regex: (.+), target_label: long, replacement: '`+strings.Repeat("${1}", 40)+`'}
- {regex: 'l(\d+)', action: labelmap}`)
	many := []string{nameLabel, "m"}
	for i := range maxMappedLabels {
		many = append(many, fmt.Sprint("l", i), "v")
	}
	b := batchOf(labels.FromStrings(nameLabel, "m", "long", strings.Repeat("x", 500_000)), labels.FromStrings(many...))
	res, _, err := f.relabelAndStore(t.Context(), b, unlimited, nil)
	require.NoError(t, err)
	require.Equal(t, []model.Rejection{{Series: 0, Err: errTooLong}, {Series: 1, Err: errTooMany}}, res.Rejected)

	errMemory := errors.New("out of memory")
	b = batchOf(slices.Repeat([]labels.Labels{labels.FromStrings(nameLabel, "m", "long", strings.Repeat("x", 1000))}, 100)...)
	_, _, err = f.relabelAndStore(t.Context(), b, func(total int64) error {
		if total > 1<<20 {
			return errMemory
		}
		return nil
	}, nil)
	require.ErrorIs(t, err, errMemory)
}

func BenchmarkAppend(b *testing.B) {
	batch := &model.Batch{}
	for i := range 2000 {
		batch.Add(labels.FromStrings(nameLabel, fmt.Sprint("http_request_duration_seconds_", i%40), "a", "x", "cluster", "eu-west-1", "handler", "/api/v1/query",
			"instance", fmt.Sprint("10.0.0.", i/40, ":9090"), "job", "api", "method", "GET", "user_id", "200"), time.UnixMilli(1), 1)
	}
	for _, mode := range []string{"cached", "new"} {
		b.Run(mode, func(b *testing.B) {
			f := newFixture(b, everyAction)
			for b.Loop() {
				if mode == "new" {
					f.rules.Load().cache = newCache(1<<20, f.time.Now())
				}
				_, _, _ = f.relabelAndStore(b.Context(), batch, unlimited, func(*model.Batch) (model.AppendResult, error) { return model.AppendResult{}, nil })
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(batch.Series)), "ns/series")
		})
	}
}

func TestLabelMapCollisionsMatchPrometheus(t *testing.T) {
	many := []string{nameLabel, "m", "x", "kept"}
	for i := range 300 {
		many = append(many, fmt.Sprint("l", i), fmt.Sprint(i))
	}
	for _, rule := range []string{
		`{action: labelmap, regex: 'l(\d).*', replacement: 'l$1'}`, // overwrites labels that are mapped too
		`{action: labelmap, regex: 'l(?P<n>\d*)', replacement: 'l${n}0'}`,
		`{action: labelmap, regex: 'l.*', replacement: x}`,
		`{action: labeldrop, regex: 'l1.*'}`,
		`{action: labelkeep, regex: 'l1.*|__name__'}`,
	} {
		newFixture(t, "- "+rule).requireLikePrometheus(batchOf(labels.FromStrings(many...)))
	}
}

func TestDrops(t *testing.T) {
	f := newFixture(t, "[{source_labels: [__name__], regex: old, target_label: __name__, replacement: junk}]")
	b := &model.Batch{}
	for i, pairs := range []string{"__name__ junk a 1", "a 1 __name__ junk", "__name__ old", "__name__ m id 1 pod p", "pod p id 2 empty  __name__ m",
		"__name__ n id 1 pod p", "__name__ ALERTS pod p"} {
		var key []byte
		for pair := range slices.Chunk(strings.Split(pairs, " "), 2) {
			key = model.AppendKeyLabel(key, pair[0], pair[1])
		}
		b.Series, b.T, b.V = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1}), append(b.T, 1), append(b.V, 1)
	}
	before := f.stored(b) // The series are now cached.
	require.Len(t, before, 7)

	f.SetDrops(Drops{{Metric: "junk"}: true, {Metric: "m", Label: "id"}: true, {Label: "pod"}: true})
	key := func(pairs ...string) string { return string(model.AppendKey(nil, labels.FromStrings(pairs...))) }
	want := map[int]string{3: key(nameLabel, "m"), 4: key(nameLabel, "m"), 5: key(nameLabel, "n", "id", "1"), 6: before[6]}
	for range 2 {
		require.Equal(t, want, f.stored(b))
	}
	require.Equal(t, 6.0, testutil.ToFloat64(f.dropped.WithLabelValues("drops", "drop")))
	require.Equal(t, 1.0, testutil.ToFloat64(f.collisions))
	require.Equal(t, 3.0, testutil.ToFloat64(f.changed.WithLabelValues("1", "replace")), "a drop does not reset the counters of rules")

	f.Set(nil, 1<<20) // A reload keeps the drops.
	want[2] = key(nameLabel, "old")
	require.Equal(t, want, f.stored(b))
	require.Len(t, f.stored(batchOf(labels.EmptyLabels(), labels.FromStrings("pod", "p"))), 2, "the storage must see series without a name")

	f.SetDrops(Drops{})
	require.Nil(t, f.rules.Load(), "without rules and drops, batches pass through")
}

func TestLabelDropForAllMetricsKeepsLabelsOfSLOs(t *testing.T) {
	series := labels.FromStrings(nameLabel, "slo:burn_rate:ratio_rate5m", "env", "prod")
	require.Equal(t, series, Drops{{Label: "env"}: true}.Apply(series))
	require.False(t, Drops{{Metric: series.Get(nameLabel), Label: "env"}: true}.Apply(series).Has("env"))
}

func TestStaleMarkerKeepsSampleOfSuccessor(t *testing.T) {
	byDrop, stale := newFixture(t, "[]"), math.Float64frombits(value.StaleNaN)
	byDrop.SetDrops(Drops{{Metric: "m", Label: "id"}: true})
	times := func(f *fixture, b *model.Batch) (got []int64) {
		_, _, err := f.relabelAndStore(t.Context(), b, unlimited, func(b *model.Batch) (model.AppendResult, error) {
			got = slices.Clone(b.T)
			for _, h := range b.Hist {
				got = append(got, h.T)
			}
			return model.AppendResult{}, nil
		})
		require.NoError(t, err)
		return got
	}
	key := func(ls ...string) []byte { return model.AppendKey(nil, labels.FromStrings(ls...)) }
	b := &model.Batch{T: []int64{10, 20, 30, 31, 40, 50}, V: []float64{1, stale, 1, stale, stale, stale},
		Hist: []model.HistogramSample{{T: 60, H: &histogram.Histogram{}}, {T: 70, H: &histogram.Histogram{Sum: stale}}, {T: 80, FH: &histogram.FloatHistogram{Sum: stale}}},
		Series: []model.BatchSeries{{Key: key(nameLabel, "m", "id", "old"), To: 4, HTo: 3},
			{Key: key(nameLabel, "m"), From: 4, To: 5}, {Key: key(nameLabel, "other"), From: 5, To: 6}}}
	for range 2 { // A retry has the same result.
		require.Equal(t, []int64{10, 19, 30, 31, 39, 50, 60, 69, 79}, times(byDrop, b))
	}
	require.Equal(t, []int64{10, 20, 30, 31, 40, 50, 60, 70, 80}, times(newFixture(t, "[{action: labeldrop, regex: id}]"), b), "as in Prometheus")
}

func TestConfirmDrops(t *testing.T) {
	f, unconfirmed := newFixture(t, "[]"), errors.New("no quorum")
	f.SetDrops(Drops{{Metric: "junk"}: true, {Label: "id"}: true})
	write := func(ls ...string) (stored int, err error) {
		b := &model.Batch{}
		b.Add(labels.FromStrings(ls...), time.UnixMilli(1), 1)
		_, _, err = f.relabelAndStore(t.Context(), b, unlimited, func(b *model.Batch) (model.AppendResult, error) {
			stored += len(b.Series)
			return model.AppendResult{}, nil
		})
		return stored, err
	}
	f.ConfirmDrops = func(context.Context) error { return unconfirmed }
	for _, ls := range [][]string{{nameLabel, "junk"}, {nameLabel, "kept", "id", "1"}} {
		stored, err := write(ls...)
		require.ErrorIs(t, err, unconfirmed)
		require.Zero(t, stored)
	}
	_, err := write(nameLabel, "kept")
	require.NoError(t, err, "no drop applies")

	f.ConfirmDrops = func(context.Context) error {
		f.SetDrops(nil)
		return nil
	}
	stored, err := write(nameLabel, "junk")
	require.NoError(t, err)
	require.Equal(t, 1, stored, "the confirmation has found an undo")
}

// store passes what a change has left to next, and releases the change.
func store(c Change, next func(*model.Batch) (model.AppendResult, error)) (res model.AppendResult, err error) {
	defer c.Release()
	if !c.LeavesNothing() {
		res, err = next(c.Batch)
	}
	if err != nil {
		return res, err
	}
	return c.Complete(res), nil
}

func (r *Relabeler) relabelAndStore(ctx context.Context, b *model.Batch, reserve func(int64) error,
	next func(*model.Batch) (model.AppendResult, error),
) (model.AppendResult, Dropped, error) {
	c, err := r.Relabel(ctx, b, reserve)
	if err != nil {
		return model.AppendResult{}, Dropped{}, err
	}
	res, err := store(c, next)
	return res, c.Dropped, err
}
