package promdata

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
)

func TestPeriodOfTheWALIncludesOutOfOrderSamples(t *testing.T) {
	for name, c := range map[string]struct {
		times []int64
		minT  int64
	}{
		"in order":     {[]int64{began + 3*hour}, began + 2*hour},
		"out of order": {[]int64{began + 3*hour, began + hour}, began + hour},
	} {
		dir, ls := t.TempDir(), labels.FromStrings("__name__", "m")
		o := tsdb.DefaultOptions()
		o.OutOfOrderTimeWindow = 24 * hour
		db, err := tsdb.Open(dir, nil, nil, o, nil)
		require.NoError(t, err)
		db.DisableCompactions()
		for _, at := range c.times {
			app := db.Appender(t.Context())
			_, err := app.Append(0, ls, at, 1)
			require.NoError(t, err)
			require.NoError(t, app.Commit())
		}
		require.NoError(t, db.Close())
		series := []buckettest.Series{{Labels: ls, Samples: []buckettest.Sample{{T: began, V: 1}}}}
		buckettest.Write(t, dir, buckettest.Block{Dir: "A", MinT: began, MaxT: began + 2*hour, Series: series})

		f, err := Open(dir, &Options{MinT: math.MinInt64 / 4, MaxT: math.MaxInt64 / 4})
		require.NoError(t, err)
		var periods [][2]int64
		for _, p := range f.Parts() {
			minT, maxT := p.Period(t.Context())
			periods = append(periods, [2]int64{minT, maxT})
		}
		require.NoError(t, f.Close())
		require.Equal(t, [][2]int64{{began, began + 2*hour - 1}, {c.minT, math.MaxInt64}}, periods, "%s: periods of the block and the WAL", name)
	}
}
