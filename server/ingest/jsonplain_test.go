package ingest

import (
	"bytes"
	"encoding/json"
	"math"
	"testing"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestExportedLabelsAreEscaped(t *testing.T) {
	texts := []string{"", "é", "\u2028"}
	for c := range 256 {
		texts = append(texts, string([]byte{'a', byte(c)}))
	}

	for _, text := range texts {
		for _, ls := range []labels.Labels{labels.FromStrings("a", "b", "c", text), labels.FromStrings("x"+text, "y"), labels.EmptyLabels()} {
			want, err := json.Marshal(ls.Map())
			require.NoError(t, err)
			got, hasPrefix := bytes.CutPrefix(appendMetric([]byte("prefix"), ls), []byte("prefix"))
			require.True(t, hasPrefix)
			require.True(t, utf8.Valid(got))
			require.JSONEq(t, string(want), string(got))
		}
	}
}

func TestExportedLineIsPlain(t *testing.T) {
	var text bytes.Buffer
	cols := &model.Columns{T: []int64{0, 1, 2, 1_700_000_000_000}, V: []float64{7, math.Copysign(0, -1), 1.0 / 3, 1e6}}
	require.NoError(t, WriteJSONLines(&text, labels.FromStrings("__name__", "m"), cols))
	require.Equal(t, `{"metric":{"__name__":"m"},"values":[7,-0,0.3333333333333333,1e+06],"timestamps":[0,1,2,1700000000000]}`+"\n", text.String())
}
