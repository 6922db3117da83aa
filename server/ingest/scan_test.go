package ingest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"

	"github.com/influxdata/line-protocol/v2/lineprotocol"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/openmetrics"
	"github.com/strandline-db/strandline/shard/model"
)

// scannerCase compares a scanner with the library that defines its format.
type scannerCase struct {
	seeds  []string
	tokens []string // that mutations insert
	check  func(*testing.T, string)
}

func (c scannerCase) fuzz(f *testing.F) {
	for _, seed := range c.seeds {
		f.Add(seed)
	}
	f.Fuzz(c.check)
}

// mutate returns a seed with a few random edits.
func (c scannerCase) mutate(r *rand.Rand) string {
	text := c.seeds[r.IntN(len(c.seeds))]
	for range 1 + r.IntN(3) {
		from := r.IntN(len(text) + 1)
		to := min(len(text), from+r.IntN(2)*r.IntN(6))
		token := ""
		if r.IntN(4) > 0 {
			token = c.tokens[r.IntN(len(c.tokens))]
		}
		text = text[:from] + token + text[to:]
	}
	return text
}

func FuzzExpositionMatchesPrometheus(f *testing.F) { expositionCase().fuzz(f) }
func FuzzInfluxMatchesInfluxData(f *testing.F)     { influxCase().fuzz(f) }
func FuzzJSONLineMatchesEncodingJSON(f *testing.F) { jsonCase().fuzz(f) }

//tier:long
func TestScannersMatchLibraries(t *testing.T) {
	for name, c := range map[string]scannerCase{"exposition": expositionCase(), "influx": influxCase(), "json": jsonCase()} {
		t.Run(name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(13, 130))
			for range 30_000 {
				c.check(t, c.mutate(r))
			}
		})
	}
}

func sampleText(key []byte, t int64, v float64) string {
	return fmt.Sprintf("%q %d %x", key, t, math.Float64bits(v))
}

// samplesOf returns a function that appends the floats and the exemplars of a batch to a list.
func samplesOf(list *[]string) func(*model.Batch) error {
	return func(b *model.Batch) error {
		for _, s := range b.Series {
			for i := s.From; i < s.To; i++ {
				*list = append(*list, sampleText(s.Key, b.T[i], b.V[i]))
			}
			for _, e := range b.Exemplars[s.EFrom:s.ETo] {
				*list = append(*list, "exemplar "+sampleText(e.Labels, e.T, e.Value))
			}
		}
		return nil
	}
}

func expositionCase() scannerCase {
	return scannerCase{
		seeds: []string{
			"# HELP a x\\n \\\" \\\\ y\n# TYPE a counter\na_total{b=\"c\",A=\"d e\"} 1.5 1700000000\nb 2\n",
			"# TYPE h histogram\nh_bucket{le=\"1\",a=\"\"} 1 # {t=\"x\\n\",a=\"b\"} 0.5 17.5\nh_sum NaN\n",
			"# TYPE s summary\n# UNIT s_seconds seconds\ns{quantile=\"0.50\"} -Inf 12 # {} 1\n",
			"{\"a.b\",\"c d\"=\"\\\"é\\\\\",} +1e3\n{x=\"y\",\"z\"} .5\n",
			"# comment\n# TYPE \"a.b\" untyped\na:b { c = \"d\" e=\"f\" }\t1\t2\n",
			"a{long_label_name=\"a value of more than eight bytes\",b=\"two\nlines\"} 1\n",
		},
		tokens: []string{" ", "\t", "\n", "\r", `"`, `\`, "{", "}", ",", "=", "#", " # {", "-", "1", "e", "_", "a", ":", ".", "\xff", "é", "\x01",
			`le="2"`, `__name__="n",`, `""`, "0x1p2", "# HELP ", "info"},
		check: func(t *testing.T, text string) {
			checkExposition(t, text, Prometheus)
			checkExposition(t, text, OpenMetrics)
		},
	}
}

// emptyDescription matches metadata whose last space is trimmed.
var emptyDescription = regexp.MustCompile(`^# (HELP|UNIT) ("(\\.|[^\\"])*"|[a-zA-Z_:][\w:]*)$`)

// prometheusParser returns the parser for a text as a file may have it, or nil if the scanner deliberately differs for it.
func prometheusParser(text string, format Format) textparse.Parser {
	var cleaned []byte
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \t\r\n")
		unindented := strings.TrimLeft(line, " \t")
		hidesSamples := strings.HasPrefix(unindented, "#") && strings.Contains(line, "\r") || strings.Contains(line, "\x00")
		if hidesSamples || unindented != line || strings.Contains(line, "_created") || line == openMetricsEnd {
			return nil
		}

		if format == OpenMetrics && emptyDescription.MatchString(line) {
			line += " "
		}
		if line != "" || format == Prometheus {
			cleaned = append(cleaned, line+"\n"...)
		}
	}

	if format == Prometheus {
		return textparse.NewPromParser(cleaned, labels.NewSymbolTable(), false)
	}
	return textparse.NewOpenMetricsParser(append(cleaned, openMetricsEnd+"\n"...), labels.NewSymbolTable())
}

// addPrometheusEntry adds the current entry of a parser to a batch, or to the metadata of the families.
func addPrometheusEntry(p textparse.Parser, entry textparse.Entry, out *textBatch, families map[string]model.Metadata) error {
	describe := func(name []byte, set func(*model.Metadata)) {
		m, ok := families[string(name)]
		if !ok {
			m = model.Metadata{Metric: string(name), Type: "unknown"}
		}
		set(&m)
		families[m.Metric] = m
	}

	switch entry {
	case textparse.EntryType:
		name, text := p.Type()
		describe(name, func(m *model.Metadata) { m.Type = string(text) })
	case textparse.EntryHelp:
		name, text := p.Help()
		describe(name, func(m *model.Metadata) { m.Help = string(text) })
	case textparse.EntryUnit:
		name, text := p.Unit()
		describe(name, func(m *model.Metadata) { m.Unit = string(text) })
	case textparse.EntrySeries:
		_, at, v := p.Series()
		s := textSample{t: 7, v: v}
		if at != nil {
			s.t = *at
		}
		if s.t >= farthest || s.t <= -farthest {
			return ErrMalformed
		}

		if e := (exemplar.Exemplar{Ts: s.t}); p.Exemplar(&e) {
			s.exemplar = &model.Exemplar{T: e.Ts, Value: e.Value, Labels: model.AppendKey(nil, openmetrics.UnescapeExemplar(e.Labels))}
		}

		var ls labels.Labels
		p.Labels(&ls)
		key := model.AppendKey(nil, ls)
		out.key = seriesKey{bytes: key, invalid: model.CheckKey(key)}
		if !hasName(key) {
			out.key.invalid = errNoName()
		}
		return s.addTo(out, 0)
	}
	return nil
}

func checkExposition(t *testing.T, text string, format Format) {
	p := prometheusParser(text, format)
	if p == nil {
		return
	}

	var want, got []string
	wantFamilies, gotFamilies := map[string]model.Metadata{}, map[string]model.Metadata{}
	oracle := newTextBatch(samplesOf(&want))
	var wantErr error
	for wantErr == nil {
		var entry textparse.Entry
		if entry, wantErr = p.Next(); wantErr == nil {
			wantErr = addPrometheusEntry(p, entry, oracle, wantFamilies)
		}
	}

	err := Parse(format, strings.NewReader(text+"\n"+openMetricsEnd), 7, func(b *model.Batch) error {
		for _, m := range b.Metadata {
			gotFamilies[m.Metric] = m
		}
		return samplesOf(&got)(b)
	})
	if !errors.Is(wantErr, io.EOF) {
		require.ErrorContains(t, err, ": malformed request: ", "%s %q: %v", format, text, wantErr)
		return
	}

	// Prometheus also accepts a line break in a quoted name of OpenMetrics or of metadata, where it can hide samples.
	if errors.Is(err, errUnclosedQuote) && (format == OpenMetrics || strings.Contains(err.Error(), `closed in "#`)) {
		return
	}
	require.Equal(t, fmt.Sprint(oracle.finish()), fmt.Sprint(err), "%s %q", format, text)
	require.Equal(t, want, got, "%s %q", format, text)
	require.Equal(t, wantFamilies, gotFamilies, "%s %q", format, text)
}

func TestIndentedSampleKeepsItsName(t *testing.T) {
	var got []string
	require.NoError(t, Parse(Prometheus, strings.NewReader("  # TYPE a gauge\n \ta 1\n"), 7, samplesOf(&got)))
	require.Equal(t, []string{sampleText(model.AppendKeyLabel(nil, metricName, "a"), 7, 1)}, got)
}

func influxCase() scannerCase {
	return scannerCase{
		seeds: []string{
			"cpu,host=a,dc=eu usage=1.5,value=2i,up=t,n=3u 1000\nmem free=-1e3\n",
			"# comment\r\n  a\\ b\\,=c,k\\==v\\ é,A=\\\\1 f\\,=FALSE,g=.5   -12 \r\n\r\n",
			"m,b=1,a=2,b=3,__name__=n s=\"x\\\" \\\\\",f=1 5\nm s=\"two\nlines\",f=2\nm f=3",
			"a_long_measurement,a_long_tag_key=a_long_tag_value f=9223372036854775807i,g=0x1p2 1\n",
		},
		tokens: []string{" ", "\t", "\n", "\r", `"`, `\`, ",", "=", "#", "-", "+", "1", "e", "i", "u", "t", "_", ".", "\xff", "é", "\x00", "\x7f", "~", "!", "inf", "e999"},
		check:  checkInflux,
	}
}

// readInfluxPoint returns the samples of the current point of a decoder, and the number of its string fields.
func readInfluxPoint(d *lineprotocol.Decoder) (samples []string, stringFields int, _ error) {
	raw, err := d.Measurement()
	if err != nil {
		return nil, 0, err
	}
	measurement := string(raw)

	tags := map[string]string{}
	for {
		key, value, err := d.NextTag()
		if err != nil {
			return nil, 0, err
		}
		if key == nil {
			break
		}
		tags[string(key)] = string(value)
	}

	var keys [][]byte
	var values []float64
	for {
		key, value, err := d.NextField()
		if err != nil {
			return nil, 0, err
		}
		if key == nil {
			break
		}
		if value.Kind() == lineprotocol.String {
			stringFields++
			continue
		}

		tags[metricName] = measurement + "_" + string(key)
		keys = append(keys, model.AppendKey(nil, labels.FromMap(tags)))
		v, _ := strconv.ParseFloat(strings.NewReplacer("true", "1", "false", "0").Replace(fmt.Sprint(value.Interface())), 64)
		values = append(values, v)
	}

	at, err := d.Time(lineprotocol.Nanosecond, time.Unix(0, 7)) // The test sends milliseconds.
	if err != nil {
		return nil, 0, err
	}
	ms, err := toMilliseconds(at.UnixNano(), time.Millisecond, plausibleTimes())
	for i, key := range keys {
		samples = append(samples, sampleText(key, ms, values[i]))
	}
	return samples, stringFields, err
}

func checkInflux(t *testing.T, text string) {
	var want, got []string
	var wantBad, wantStrings, gotStrings int
	for d := lineprotocol.NewDecoderWithBytes([]byte(text)); d.Next(); {
		samples, stringFields, err := readInfluxPoint(d)
		if err != nil {
			wantBad++
			continue
		}
		want = append(want, samples...)
		wantStrings += stringFields
	}

	p := newLineParser(TextOptions{Precision: time.Millisecond, DefaultTimestamp: 7}, InfluxNaming{ValueSuffix: true}, newTextBatch(samplesOf(&got)))
	p.ignored = func(string) { gotStrings++ }
	err := p.parse(iotest.OneByteReader(strings.NewReader(text)))
	require.Equal(t, want, got, "%q", text)
	require.Equal(t, wantBad > 0, err != nil, "%q: %v", text, err)

	// The decoder can count a line twice if it has a carriage return.
	if wantBad == 0 {
		require.Equal(t, wantStrings, gotStrings, "%q", text)
	} else if !strings.Contains(strings.ReplaceAll(text, "\r\n", ""), "\r") {
		require.Equal(t, wantBad, p.out.bad.Count, "%q", text)
	}
}

func jsonCase() scannerCase {
	return scannerCase{
		seeds: []string{
			`{"metric":{"__name__":"up","job":"a longer value","A":""},"values":[1,-0,0.05,1e+21],"timestamps":[0,-1,2,1700000000000]}`,
			`{ "Timestamps" : [ 1 , 2 ] , "values" : [ "NaN:7ff0000000000002" , null ] , "metric" : { "a" : "\"é\u00e9\ud83d\n" , "a" : null } }`,
			`{"metric":{"a":"1"},"metric":{"b":"2"},"values":[NaN,-Inf,"2.5"],"timestamps":[1],"start_timestamps":[null,1],"sample_temporality":"delta"}`,
			`{"metric":null,"histograms":["CAQ=",""],"exemplars":[{"labels":{"t":"}"},"value":NaN,"timestamp":1}],"temporality":null}`,
			`{"values":[1],"timestamps":[1],"downsampled":{"dropped":[2],"excess":[0.5],"before":3}}`,
		},
		tokens: []string{" ", "\t", `"`, `\`, "{", "}", "[", "]", ",", ":", "-", "+", "0", "1", "e", ".", "null", "true", "\xff", "é", "\x01",
			`"x":1,`, "e999", "99999999999999999999"},
		check: checkJSONLine,
	}
}

// decodeWithLibrary decodes a line with encoding/json.
func decodeWithLibrary(text string) (line jsonLine, err error) {
	type plainLine jsonLine
	var decoded struct {
		plainLine
		Values     []json.RawMessage `json:"values"`
		Timestamps []*int64          `json:"timestamps"`
	}
	if err := json.Unmarshal(quoteNumbers([]byte(text)), &decoded); err != nil {
		return line, err
	}

	line = jsonLine(decoded.plainLine)
	for _, raw := range decoded.Values {
		bits, err := parseValue(string(bytes.Trim(raw, `"`)))
		if err != nil {
			return line, err
		}
		line.Values = append(line.Values, math.Float64frombits(bits))
	}

	isMissing := decoded.Timestamps == nil && line.Histograms == nil && line.Exemplars == nil
	if isMissing || slices.Contains(decoded.Timestamps, nil) || !utf8.ValidString(text) {
		return line, ErrMalformed
	}
	for _, t := range decoded.Timestamps {
		line.Timestamps = append(line.Timestamps, *t)
	}
	return line, checkFields([]byte(text), jsonNames[jsonLine]())
}

func checkJSONLine(t *testing.T, text string) {
	var s jsonScanner
	text = strings.TrimSpace(text)
	err := s.scan(text)
	want, wantErr := decodeWithLibrary(text)
	require.Equal(t, wantErr == nil, err == nil, "%q: got %v, want %v", text, err, wantErr)
	if err != nil {
		return
	}

	got := s.line
	got.Metric = map[string]string{}
	for _, l := range s.labels {
		got.Metric[l.Name] = l.Value
	}
	if want.Metric == nil {
		want.Metric = map[string]string{}
	}

	wantText, _ := json.Marshal(&want) // Unlike a comparison of floats, this distinguishes all bits.
	gotText, _ := json.Marshal(&got)
	require.Equal(t, string(wantText), string(gotText), "%q", text)
}

// TestTextsDoNotAllocatePerLine also covers requests that compare their series.
func TestTextsDoNotAllocatePerLine(t *testing.T) {
	const lines = 2000
	for uri, line := range map[string]string{
		"/write?db=d":     `cpu,host=h%d,dc=a\ b a=1,b=2i,s="x" 1700000000000000000`,
		"/metrics/job/j":  `m{host="h%d",dc="a\"b"} 1.5`,
		"/api/v1/import":  `{"metric":{"host":"h%d","__name__":"m\n"},"values":[1],"timestamps":[1700000000000]}`,
		"/api/v1/import?": `m_bucket{host="h%d",le="0.50"} 1 1700000000`,
	} {
		body := numbered(lines, line+"\n")
		if strings.Contains(line, "le=") {
			body = "# TYPE m histogram\n" + body + openMetricsEnd
		}

		h := newHandler(t, discardingStore{}, nil)
		allocations := testing.AllocsPerRun(2, func() {
			code, text := send(h, uri, body)
			require.Less(t, code, 300, text)
		})
		require.Less(t, allocations, float64(lines/2), uri)
	}
}
