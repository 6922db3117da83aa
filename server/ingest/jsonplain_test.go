package ingest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"testing"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func FuzzPlainLineMatchesEncodingJSON(f *testing.F) {
	for _, metric := range []string{``, `"a":"<é>","b":""`, `"a":"1","a":"2"`, `"a":"\n"`, `"a":"b",`, `"a":"}"`, `"a":1`} {
		for _, list := range []string{"", "1,0,999999,1000000", "-0,0.05,1e+21,-3.5e-07", "01", "1,", "1.", ".5", "+1", "0x1p2", "1_0", "Inf", "null", "1e999", "99999999999999999999"} {
			f.Add(fmt.Appendf(nil, `{"metric":{%s},"values":[%s],"timestamps":[1]}`, metric, list))
			f.Add(fmt.Appendf(nil, `{"metric":{%s},"values":[1],"timestamps":[%s]}`, metric, list))
		}
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, ok := readPlainLine(text)
		if !ok || !utf8.Valid(text) {
			return
		}
		var want jsonLine
		require.NoError(t, json.Unmarshal(text, &want))
		require.Equal(t, want, got)
		wantText, err := json.Marshal(&want)
		require.NoError(t, err)
		require.JSONEq(t, string(wantText), string(got.appendPlain(nil, labels.FromMap(got.Metric))))
	})
}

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
	require.Contains(t, text.String(), "[7,-0,0.3333333333333333,1e+06]")
	_, ok := readPlainLine(bytes.TrimSpace(text.Bytes()))
	require.True(t, ok)
}
