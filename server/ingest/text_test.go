package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestOpenMetrics(t *testing.T) {
	const text = `# HELP http_requests Requests.
# TYPE http_requests counter
http_requests_total{code="200"} 5 1.5 # {trace_id="x"} 0.5
http_requests_total{code="200"} 6 2.5
up NaN
# EOF
`
	var got model.Batch
	require.NoError(t, Parse(OpenMetrics, strings.NewReader(text), 9, func(b *model.Batch) error { got = copyBatch(b); return nil }))
	require.Len(t, got.Series, 2)
	require.Equal(t, model.AppendKey(nil, labels.FromStrings("__name__", "http_requests_total", "code", "200")), got.Series[0].Key)
	require.Equal(t, []int64{1500, 2500, 9}, got.T)
	require.Equal(t, []model.Exemplar{{T: 1500, Value: 0.5, Labels: model.AppendKeyLabel(nil, "trace_id", "x")}}, got.Exemplars)
	require.Equal(t, []model.Metadata{{Metric: "http_requests", Type: "counter", Help: "Requests."}}, got.Metadata)
	nothing := func(*model.Batch) error { return nil }
	require.ErrorIs(t, Parse(OpenMetrics, strings.NewReader("up 1\n"), 0, nothing), ErrMalformed)
	require.ErrorIs(t, Parse(OpenMetrics, strings.NewReader("up x\n# EOF\n"), 0, nothing), ErrMalformed)
	require.ErrorIs(t, Parse(OpenMetrics, strings.NewReader("# EOF\nup 1\n"), 0, nothing), ErrMalformed)
	full := errors.New("full")
	require.ErrorIs(t, Parse(OpenMetrics, strings.NewReader(text), 0, func(*model.Batch) error { return full }), full)
}

// TestExpositionsAsSaved: blank lines, spaces and line ends of Windows mean nothing, and a format that
// is not what it is said to be is not stored, with the line that tells.
func TestExpositionsAsSaved(t *testing.T) {
	for _, c := range []struct {
		format Format
		text   string
		want   int64 // time of the last sample
		fault  string
	}{
		{OpenMetrics, "\r\n# TYPE a gauge\r\na 1 1700000000.5 \r\n\r\n# EOF\r\n\r\n", 1700000000500, ""},
		{Prometheus, "# HELP a x \r\na{b=\"c d\"} 1 1700000000500\r\n\r\nb 2 1700000001000 \r\n", 1700000001000, ""},
		{Prometheus, "a 1\n# EOF\n", 9, ""},
		{OpenMetrics, "# TYPE a gauge\n\na 1 1700000000\na 1 1700000000500\n# EOF\n", 0, "line 4: malformed request: timestamp 1700000000500 is in the year 55840: OpenMetrics uses seconds"},
		{Prometheus, "a 1\n\x00\x00\nb 1\n", 0, "line 2: malformed request: unexpected NUL byte"},
		{Prometheus, "#\x00 \x00", 0, "UTF-16 without a byte-order mark"},
		{Prometheus, "a 1\nb{c=\"\xe4\"} 1\n", 0, "line 2: malformed request: the input is not valid UTF-8"},
		{Prometheus, "a 1\n\nb c d\n", 0, "line 3: malformed request"},
		{Prometheus, "a 1\n# HELP b x\rb 1\n", 0, "line 2: malformed request: a carriage return without a line feed"},
		{OpenMetrics, "# HELP b x\rb 1\r# EOF\n", 0, "line 1: malformed request: a carriage return without a line feed"},
		{OpenMetrics, "a 1\nb{c=\"d} 2\ne 3\n# EOF\n", 0, "line 2: malformed request"},
		{OpenMetrics, "a 1 1700000000\n", 0, "is missing after line 1: the input is truncated or in the Prometheus text format"},
	} {
		got := int64(0)
		err := Parse(c.format, strings.NewReader(c.text), 9, func(b *model.Batch) error { got = b.T[len(b.T)-1]; return nil })
		if got != c.want || (err == nil) != (c.fault == "") || err != nil && !strings.Contains(err.Error(), c.fault) {
			t.Errorf("%q: got %d %v", c.text, got, err)
		}
	}
}

func TestGuess(t *testing.T) {
	for text, want := range map[string]Format{
		`{"metric":{"__name__":"a"},"values":[1],"timestamps":[1]}`: JSONLines, "\n { \"metric\" : {}}": JSONLines,
		"{\"a.b\",c=\"d e\"} 5\n": Prometheus, "a{b=\"c d\"} 5\n": Prometheus, "a 1\n# EOF\n": OpenMetrics, "# UNIT a seconds\n": OpenMetrics,
		"a 1 1700000000\n": OpenMetrics, "a 1 1700000000.5\n": OpenMetrics, "# TYPE a counter\na_total 1 # {x=\"y\"} 1\n": OpenMetrics,
		"a{b=\"c d\"} 5 1700000000000\n# EOF\n": Prometheus, "": Prometheus, "a 1\nb": Prometheus,
	} {
		if got, err := Guess([]byte(text)); got != want || err != nil {
			t.Errorf("%q: got %s %v", text, got, err)
		}
	}
	if _, err := Guess([]byte(`{"timestamps":[1700000000],"values":[1],"metric":{"kind":"timestamps"}}`)); !errors.Is(err, ErrSeconds) {
		t.Errorf("seconds before a label value that equals their key: %v", err)
	}
	if _, err := Guess([]byte(`{"metric":{"__name__":"a"},"values":[1],"timestamps":[1700000000]}`)); !errors.Is(err, ErrSeconds) {
		t.Errorf("got %v", err)
	}
}

// TestOpenMetricsInPieces crosses the size of a piece several times.
func TestOpenMetricsInPieces(t *testing.T) {
	const n = 100000
	var sb strings.Builder
	for i := range n {
		fmt.Fprintf(&sb, "m{series=\"%d\"} %d %d\n", i, i, i)
	}
	sb.WriteString("# EOF\n")
	next, batches := 0, 0
	require.NoError(t, Parse(OpenMetrics, strings.NewReader(sb.String()), 0, func(b *model.Batch) error {
		batches++
		for _, s := range b.Series {
			if b.T[s.From] != int64(next)*1000 || b.V[s.From] != float64(next) || string(model.KeyValue(s.Key, "series")) != fmt.Sprint(next) {
				return fmt.Errorf("series %d", next)
			}
			next++
		}
		return nil
	}))
	require.Equal(t, n, next)
	require.Greater(t, batches, 3)
}

// TestFamilyInPieces: a bucket or a quantile is one series, however long its family is.
func TestFamilyInPieces(t *testing.T) {
	for typ, label := range map[string]string{"histogram": "le", "summary": "quantile"} {
		line := fmt.Sprintf("m{%s=\"1\",pad=%q} 1\n", label, strings.Repeat("x", batchBytes/4))
		for _, format := range []Format{OpenMetrics, Prometheus} {
			got := map[string]int{}
			text := "# TYPE m " + typ + "\n" + strings.Repeat(line, 9) + "# EOF\n"
			require.NoError(t, Parse(format, strings.NewReader(text), 0, func(b *model.Batch) error {
				for _, s := range b.Series {
					got[string(model.KeyValue(s.Key, label))] += s.To - s.From
				}
				require.Equal(t, []model.Metadata{{Metric: "m", Type: typ}}, b.Metadata)
				return nil
			}))
			require.Equal(t, map[string]int{"1.0": 9}, got, "%s in %s", typ, format)
		}
	}
}

// TestCutAmidNumber: where the reading of a text fails, its last digits are no value.
func TestCutAmidNumber(t *testing.T) {
	cut := func(text string) io.Reader {
		return io.MultiReader(strings.NewReader(text), iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	emit := func(b *model.Batch) error { require.NotContains(t, b.V, 12.0); return nil }
	require.ErrorIs(t, ParseInflux(cut("m value=1234\nm value=12"), TextOptions{Precision: time.Second, DefaultTimestamp: 0}, InfluxNaming{}, emit), io.ErrUnexpectedEOF)
	require.ErrorIs(t, Parse(Prometheus, cut(strings.Repeat("m", batchBytes)+" 12"), 0, emit), io.ErrUnexpectedEOF)
}

// TestJSONLinesRoundTrip writes random series and reads them back bit for bit.
func TestJSONLinesRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	var in []randomSeries
	var text bytes.Buffer
	for i := range 200 {
		s := randomOne(r)
		s.ls = labels.NewBuilder(s.ls).Set("i", fmt.Sprint(i)).Set("odd", "a\"<\n\u2028é").Labels()
		if len(s.t)+len(s.hist) == 0 {
			s.t, s.v, s.st = []int64{1}, []float64{math.Copysign(0, -1)}, []int64{0}
		}
		in = append(in, s)
		require.NoError(t, WriteJSONLines(&text, s.ls, &model.Columns{T: s.t, V: s.v, ST: s.st, Hist: s.hist}))
	}
	n := 0
	require.NoError(t, ParseJSONLines(&text, func(b *model.Batch) error {
		for _, g := range b.Series {
			s := in[n]
			require.Equal(t, model.AppendKey(nil, s.ls), g.Key)
			require.Equal(t, s.t, append([]int64(nil), b.T[g.From:g.To]...))
			equalBits(t, s.v, b.V[g.From:g.To])
			if len(b.ST) > 0 {
				require.Equal(t, s.st, append([]int64(nil), b.ST[g.From:g.To]...))
			}
			compareHistograms(t, s.hist, b.Hist[g.HFrom:g.HTo], true)
			n++
		}
		return nil
	}))
	require.Equal(t, len(in), n)
}

func TestJSONLinesValues(t *testing.T) {
	const line = `{"metric":{"__name__":"up","a":"NaN \" Infinity"},"values":[1, "2.5", null,"Infinity","-Inf","NaN:7ff0000000000002",-0,NaN,-Infinity, Infinity,+Inf,-Inf],"timestamps":[1,2,3,4,5,6,7,8,9,10,11,12]}`
	var got model.Batch
	require.NoError(t, ParseJSONLines(strings.NewReader("\n"+line+"\n"), func(b *model.Batch) error { got = copyBatch(b); return nil }))
	equalBits(t, []float64{1, 2.5, math.NaN(), math.Inf(1), math.Inf(-1), math.Float64frombits(value.StaleNaN), math.Copysign(0, -1), math.NaN(), math.Inf(-1), math.Inf(1), math.Inf(1), math.Inf(-1)}, got.V)
	require.Equal(t, `NaN " Infinity`, string(model.KeyValue(got.Series[0].Key, "a")))
	for _, bad := range []string{
		`{`,
		`{"metric":{"__name__":"up"},"values":[1],"timestamps":[]}`,
		`{"metric":{"__name__":"up"},"values":[1,2],"timestamps":[1,null]}`,
		`{"metric":{"__name__":"up"},"exemplars":[{"value":1}]}`,
		`{"metric":{"job":"up"},"values":[1],"timestamps":[1]}`,
		`{"metric":{"__name__":"up"},"values":["NaN:0"],"timestamps":[1]}`,
		`{"metric":{"__name__":"up"},"values":[true],"timestamps":[1]}`,
		`{"metric":{"__name__":"up"},"values":7,"timestamps":[1]}`,
		`{"metric":{"__name__":"up"},"values":[],"timestamps":[],"histograms":["/w=="]}`,
		"{\"metric\":{\"__name__\":\"up\",\"a\":\"caf\xe9\"},\"values\":[1],\"timestamps\":[1]}",
		`{"metric":{"__name__":"up"},"values":[Nan],"timestamps":[1]}`,
	} {
		require.ErrorIs(t, ParseJSONLines(strings.NewReader(bad), func(*model.Batch) error { return nil }), ErrMalformed, bad)
	}
}

// TestTextLimits: labels that can't be stored, or not even be held, end the reading of a text.
func TestTextLimits(t *testing.T) {
	long := strings.Repeat("x", 1<<24)
	emit := func(*model.Batch) error { return nil }
	require.ErrorIs(t, ParseJSONLines(strings.NewReader(`{"metric":{"__name__":"up","a":"`+long+`"},"values":[1],"timestamps":[1]}`), emit), ErrTooLarge)
	require.ErrorIs(t, Parse(OpenMetrics, strings.NewReader("up{a=\""+long+"\"} 1\n# EOF\n"), 1, emit), ErrTooLarge)
	require.ErrorIs(t, ParseInflux(strings.NewReader(`m s="`+long+`"`), TextOptions{Precision: time.Second, DefaultTimestamp: 1}, InfluxNaming{}, emit), ErrTooLarge)
}

// FuzzJSONLines asks that whatever can be read is written and read again the same.
func FuzzJSONLines(f *testing.F) {
	f.Add([]byte(`{"metric":{"__name__":"up"},"values":[1,"NaN:7ff0000000000002"],"timestamps":[1,2]}`))
	f.Add([]byte(`{"metric":{"__name__":"up"},"values":[1,2],"timestamps":[5,9],"start_timestamps":[0,5],"sample_temporality":"delta"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		_ = ParseJSONLines(bytes.NewReader(text), func(b *model.Batch) error {
			sameThroughJSON(t, copyBatch(b))
			return nil
		})
	})
}

// sameThroughJSON writes each series as JSON lines and reads it back.
func sameThroughJSON(t *testing.T, want model.Batch) {
	t.Helper()
	for _, s := range want.Series {
		c := model.Columns{T: want.T[s.From:s.To], V: want.V[s.From:s.To]}
		if len(c.T) == 0 {
			continue
		}
		var again bytes.Buffer
		if err := WriteJSONLines(&again, model.KeyLabels(s.Key), &c); err != nil {
			t.Fatal(err)
		}
		read := 0
		if err := ParseJSONLines(&again, func(b *model.Batch) error {
			read += len(b.V)
			require.Equal(t, s.Key, b.Series[0].Key)
			equalBits(t, c.V, b.V)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if read != len(c.V) {
			t.Fatalf("%d of %d samples came back", read, len(c.V))
		}
	}
}

// FuzzOpenMetrics asks that every series of a text that can be read has labels that
// JSON lines carry, and its samples come back from there bit for bit.
func FuzzOpenMetrics(f *testing.F) {
	f.Add([]byte("# HELP http_requests Requests.\n# TYPE http_requests counter\nhttp_requests_total{code=\"200\"} 5 1.5 # {trace_id=\"x\"} 0.5\n# EOF\n"))
	f.Add([]byte("# TYPE h histogram\n# UNIT h seconds\nh_bucket{le=\"+Inf\"} 1e3 -1\nh_count NaN\n{\"a.b\",\"c d\"=\"\\\"\"} +Inf\n# EOF\n"))
	f.Add([]byte("{\"\"} +Inf\n# EOF\n"))
	f.Add([]byte("a{b=\"1\",b=\"2\"} 1\na{__name__=\"b\"} 1\n# EOF\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, format := range []Format{OpenMetrics, Prometheus} {
			_ = Parse(format, bytes.NewReader(text), 7, func(b *model.Batch) error {
				sameThroughJSON(t, copyBatch(b))
				return nil
			})
		}
	})
}

func TestOpenMetricsExemplarIsUnescaped(t *testing.T) {
	const text = `a_total 1 # {path="C:\\new",query="\"a\"\n","b\"c"="d"} 1` + "\n# EOF\n"
	var got model.Batch
	require.NoError(t, Parse(OpenMetrics, strings.NewReader(text), 9, func(b *model.Batch) error {
		got = copyBatch(b)
		return nil
	}))
	require.Equal(t, map[string]string{"path": `C:\new`, "query": "\"a\"\n", `b"c`: "d"}, model.KeyLabels(got.Exemplars[0].Labels).Map())
}
