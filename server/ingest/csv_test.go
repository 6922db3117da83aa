package ingest

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/textfile"
)

func TestCSVRowsMatchStandardFormatting(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	names := []string{metricName, "A", "a", "b"} // in the order of the columns
	var series []labels.Labels
	for range 2000 {
		b := labels.NewBuilder(labels.EmptyLabels())
		for _, name := range names {
			b.Set(name, []string{"", "x", "a,b", "v" + strconv.Itoa(r.Int())}[r.IntN(4)])
		}
		series = append(series, b.Labels())
	}

	e, err := NewCSVEncoder(slices.Values(series))
	require.NoError(t, err)
	for _, ls := range series {
		ms, v := int64(r.Uint64())>>(17+r.IntN(47)), float64(r.IntN(1e9))/1000
		want := time.UnixMilli(ms).UTC().AppendFormat(nil, "2006-01-02T15:04:05.000Z07:00,")
		for _, name := range names {
			want = append(textfile.AppendCell(want, ls.Get(name)), ',')
		}

		e.SetSeries(ls)
		require.Equal(t, string(want)+strconv.FormatFloat(v, 'f', -1, 64)+"\r\n", string(e.AppendFloat(nil, ms, v)))
	}
}
