package query_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

// releasedMetadata omits the record of untyped senders, as earlier releases did for the type unknown.
type releasedMetadata struct{ *engine.DB }

func (r releasedMetadata) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	list, err := r.DB.Metadata(ctx, metric)
	return slices.DeleteFunc(list, func(md model.Metadata) bool { return md.Metric == temporality.UntypedKey(temporality.Metric(metric)) }), err
}

// TestTemporalityOfWindows checks the value and the warning of increase for each combination of senders, if the
// samples have no recorded temporality.
func TestTemporalityOfWindows(t *testing.T) {
	const (
		delta, untyped, counter = temporality.DeltaType, "unknown", "counter"
		none                    = -1 // no start timestamp, or no result
	)
	type sample struct{ start, t, v int64 } // in seconds; the window is (0, 300]
	var (
		single    = []sample{{100, 160, 7}}
		restarted = []sample{{50, 100, 7}, {150, 200, 3}} // Prometheus extrapolates 10 in 150 s by another 100 s
		running   = []sample{{50, 100, 7}, {50, 200, 10}}
		chained   = []sample{{50, 100, 7}, {100, 200, 3}}
		sparse    = []sample{{50, 100, 7}, {150, 200, 3}, {250, 300, 2}}
		constant  = []sample{{none, 100, 5}, {none, 200, 5}, {none, 300, 5}}
		varying   = []sample{{none, 100, 7}, {none, 200, 3}, {none, 300, 2}}
		oneReset  = []sample{{none, 100, 7}, {none, 200, 3}, {none, 300, 5}}
		upgraded  = []sample{{none, 100, 5}, {none, 200, 5}, {299, 300, 5}}
	)
	for name, c := range map[string]struct {
		types    []string
		released bool // the type unknown is from an earlier release
		bucket   bool // the series is a bucket of a histogram
		samples  []sample
		want     float64
		warns    bool
	}{
		"single delta":                      {types: []string{delta}, samples: single, want: 7},
		"two unchained deltas":              {types: []string{delta}, samples: restarted, want: 10},
		"single delta of a bucket":          {types: []string{delta}, bucket: true, samples: single, want: 7},
		"delta longer than the range":       {types: []string{delta}, samples: []sample{{-3400, 200, 120}}, want: 10, warns: true},
		"restart without metadata":          {types: []string{delta}, samples: []sample{{-2800, 100, 97}, {150, 200, 3}}, want: 97*100.0/2900 + 3, warns: true},
		"total that deltas continue":        {types: []string{delta, counter}, samples: []sample{{-2800, 100, 2900}, {100, 200, 100}, {200, 300, 100}}, want: 300, warns: true},
		"deltas imported without starts":    {types: []string{delta}, samples: varying, want: 7.5, warns: true},
		"counter without metadata":          {types: []string{delta}, samples: oneReset, want: 7.5},
		"single untyped sample":             {types: []string{untyped}, samples: single, want: 7},
		"untyped restart":                   {types: []string{untyped}, samples: restarted, want: 50.0 / 3},
		"untyped without starts":            {types: []string{untyped}, samples: varying, want: 7.5},
		"forwarded deltas":                  {types: []string{untyped}, samples: chained, want: 10},
		"counter in a crash loop":           {types: []string{counter}, samples: sparse, want: 12},
		"shared, single sample":             {types: []string{delta, counter}, samples: single, want: 7, warns: true},
		"shared with untyped, single":       {types: []string{untyped, delta}, samples: single, want: 7, warns: true},
		"shared, restart":                   {types: []string{counter, delta}, samples: restarted, want: 50.0 / 3, warns: true},
		"shared, cumulative":                {types: []string{counter, delta}, samples: running, want: 50.0 / 3},
		"shared, scraped":                   {types: []string{delta, untyped}, samples: varying, want: 7.5},
		"shared, chained deltas":            {types: []string{delta, counter}, samples: chained, want: 10},
		"shared, sparse deltas":             {types: []string{delta, counter}, samples: sparse, want: 12},
		"released, single sample":           {types: []string{untyped}, released: true, samples: single, want: 7, warns: true},
		"released, chained deltas":          {types: []string{untyped}, released: true, samples: chained, want: 10},
		"released, sparse deltas":           {types: []string{untyped}, released: true, samples: sparse, want: 12},
		"released, cumulative":              {types: []string{untyped}, released: true, samples: running, want: 50.0 / 3},
		"released, scraped":                 {types: []string{untyped}, released: true, samples: oneReset, want: 7.5},
		"released, deltas without starts":   {types: []string{untyped}, released: true, samples: varying, want: 7.5, warns: true},
		"released, bucket without starts":   {types: []string{untyped}, released: true, bucket: true, samples: constant, want: 0, warns: true},
		"upgraded, single delta":            {types: []string{untyped, delta}, released: true, samples: single, want: 7},
		"upgraded, deltas without starts":   {types: []string{untyped, delta}, released: true, samples: constant, want: 0, warns: true},
		"upgraded, some deltas have starts": {types: []string{untyped, delta}, released: true, samples: upgraded, want: 7.5, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 1, Retention: -1, MinFreeBytes: -1})
			require.NoError(t, err)
			defer func() { require.NoError(t, db.Close()) }()
			family, metric := "x_total", "x_total"
			if c.bucket {
				family, metric = "x", "x_bucket"
			}
			b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", metric)), To: len(c.samples)}}}
			for _, kind := range c.types {
				b.Metadata = append(b.Metadata, model.Metadata{Metric: family, Type: kind})
			}
			for _, s := range c.samples {
				start := deltaEpoch + 1000*s.start
				if s.start == none {
					start = 0
				}
				b.ST = append(b.ST, start)
				b.T = append(b.T, deltaEpoch+1000*s.t)
				b.V = append(b.V, float64(s.v))
			}
			res, err := db.Append(t.Context(), b)
			require.NoError(t, err)
			require.NoError(t, res.Err())
			reader := model.Reader(db)
			if c.released {
				reader = releasedMetadata{db}
			}
			check := func(stage string) {
				for _, o := range []*query.Options{nil, {DelayedNameRemoval: true}} { // the second always falls back
					e, err := query.New(reader, o)
					require.NoError(t, err)
					res, err := e.Instant(t.Context(), "increase("+metric+"[5m])", time.UnixMilli(deltaEpoch+300_000), query.QueryOptions{})
					require.NoError(t, err)
					got := float64(none)
					if v := res.Value.(promql.Vector); len(v) > 0 {
						got = v[0].F
					}
					warnings, _ := res.EstimateNotes()
					res.Close()
					require.InDelta(t, c.want, got, 1e-9, "increase in the %s, fallback %v", stage, o != nil)
					require.Equal(t, c.warns, len(warnings) > 0, "warning in the %s, fallback %v", stage, o != nil)
				}
			}
			check("head")
			require.NoError(t, db.Flush(t.Context()))
			check("block")
		})
	}
}

func TestSenderCannotRemoveTemporality(t *testing.T) {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 1, Retention: -1, MinFreeBytes: -1})
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	for _, md := range []model.Metadata{
		{Metric: "x_total", Type: temporality.DeltaType},
		{Metric: temporality.DeltaKey("x_total"), Type: "unknown", Help: "The metadata of this metric has expired."},
	} {
		_, err := db.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{md}})
		require.NoError(t, err)
		hasDeltas, _ := query.Temporality(db, "x_total")
		require.True(t, hasDeltas, "the record of deltas after appending %v", md)
	}
}
