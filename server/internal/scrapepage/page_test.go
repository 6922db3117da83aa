package scrapepage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	textType        = "text/plain"
	openMetricsType = "application/openmetrics-text"
)

var errFull = errors.New("the memory is full")

// fixture is a target with a memory limit.
type fixture struct {
	page  *Page
	table *Table
	list  List
	limit int64 // 0 means no limit
	peak  int64 // of the reservations
	now   int64
}

func newFixture(table *Table) *fixture {
	job := &config.ScrapeConfig{HonorTimestamps: true, BodySizeLimit: 32 << 20}
	return &fixture{page: NewPool(1<<30).NewPage(scrape.NewTarget(labels.EmptyLabels(), job, nil, nil), job), table: table}
}

func (f *fixture) reserve(total int64) error {
	if f.limit > 0 && total > f.limit {
		return errFull
	}
	f.peak = max(f.peak, total)
	return nil
}

func (f *fixture) read(t testing.TB, res Response) *Result {
	f.now += 1000
	return f.page.Read(t.Context(), f.now, res, f.reserve)
}

func (f *fixture) readText(t testing.TB, text string) *Result {
	return f.read(t, Response{ContentType: textType, Body: strings.NewReader(text)})
}

// resolve reads a response, and returns its batch, which has not been written yet.
func (f *fixture) resolve(t testing.TB, text string) *Batch {
	r := f.readText(t, text)
	defer r.Release()
	require.NoError(t, r.Err)
	b := f.page.pool.NewBatch(r.Samples())
	f.table.Resolve(&f.list, r, b)
	return b
}

// exposition returns the lines of the series with the numbers from first to before last.
func exposition(first, last int) string {
	var text strings.Builder
	for i := first; i < last; i++ {
		if i%10 == 0 {
			fmt.Fprintf(&text, "# HELP metric%d Some help.\n# TYPE metric%[1]d gauge\n", i/10%100)
		}
		fmt.Fprintf(&text, "metric%d{namespace=\"production\",pod=\"application-%08d\",container=\"main\"} %g\n", i/10%100, i, float64(i*i%977)/4)
	}
	return text.String()
}

func TestKnownLinesDoNotAllocate(t *testing.T) {
	f, text := newFixture(nil), exposition(0, 1000)
	f.readText(t, text).Release()
	// The limit leaves room for a garbage collection that empties the pools.
	require.Less(t, testing.AllocsPerRun(20, func() { f.readText(t, text).Release() }), 100.0)
}

func TestResponseIsNotBuffered(t *testing.T) {
	f := newFixture(nil)
	r := f.readText(t, strings.Repeat("repeated{a=\"b\"} 1\n", 1<<18))
	require.NoError(t, r.Err)
	require.Equal(t, 1<<18-1, r.RepeatedLines)
	require.Less(t, f.peak, int64(2*reserveStep))
}

// cAdvisor copies the labels of each container to all of its series.
func TestSeriesWithManyLabelsAreStreamed(t *testing.T) {
	var containerLabels, text strings.Builder
	for i := range 50 {
		fmt.Fprintf(&containerLabels, `container_label_%d="value",`, i)
	}
	for i := range 2000 {
		fmt.Fprintf(&text, "metric%d{%s} 1\n", i, &containerLabels)
	}
	f := newFixture(nil)
	require.NoError(t, f.readText(t, text.String()).Err)
	require.Less(t, f.peak, int64(text.Len()/2))
}

func TestShuffledLinesAreKnown(t *testing.T) {
	f, lines := newFixture(nil), strings.SplitAfter(exposition(0, 1000), "\n")
	f.readText(t, strings.Join(lines, "")).Release()
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	r := f.readText(t, strings.Join(lines, ""))
	require.Equal(t, counts{scraped: 1000, kept: 1000}, r.counts)
}

func TestChurnWhenMemoryIsFull(t *testing.T) {
	f := newFixture(nil)
	f.limit = f.readText(t, exposition(1000, 2000)).Memory()
	require.NoError(t, f.readText(t, exposition(1100, 2100)).Err, "a tenth of the series change")
	require.NoError(t, f.readText(t, exposition(1100, 2090)).Err)
	require.Equal(t, f.limit, f.readText(t, exposition(1100, 2090)).Memory(), "a small decrease is ignored")

	require.ErrorIs(t, f.readText(t, exposition(3000, 4000)).Err, errFull, "all series change")
	require.NoError(t, f.readText(t, exposition(3000, 4000)).Err, "the old lines were released")

	r := f.readText(t, exposition(3000, 4200))
	require.ErrorIs(t, r.Err, errFull)
	require.Zero(t, r.Samples())
	require.Equal(t, f.limit, r.Memory(), "the target keeps its reservation")
	require.Less(t, f.readText(t, exposition(3000, 3500)).Memory(), f.limit*3/4)
}

// endless repeats a text forever.
type endless struct {
	text   string
	offset int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.offset:])
	e.offset = (e.offset + n) % len(e.text)
	return n, nil
}

//tier:long
func TestExpensiveResponsesFail(t *testing.T) {
	wide := "a{" + strings.Repeat(`b="c",`, 3000) + "} 1\n"
	for name, c := range map[string]struct {
		body io.Reader
		want error
	}{
		"endless lines":     {&endless{text: strings.Repeat("a 1\n", 1000)}, ErrBodySize},
		"endless line":      {&endless{text: strings.Repeat("a", 1000)}, ErrBodySize},
		"repeated comments": {strings.NewReader(strings.Repeat("# TYPE a gauge\n", 1<<19)), errFull},
		"indented comments": {strings.NewReader(strings.Repeat(" # HELP a "+strings.Repeat("b", 30)+"\n", 1<<18)), errFull},
		"repeated samples":  {strings.NewReader(strings.Repeat("a 1 1\n", 1<<20)), errFull},
		"short comments":    {strings.NewReader(strings.Repeat("#\n", 5<<20)), errFull},
		"long line":         {strings.NewReader(`a{b="` + strings.Repeat("c", 2<<20) + "\"} 1\n"), ingest.ErrTooLarge},
		"many labels":       {strings.NewReader(strings.Repeat(wide, 100)), ingest.ErrTooLarge},
		"unclosed quote":    {strings.NewReader("a 1\na{b=\"\n" + strings.Repeat("#\n", 1<<20)), ingest.ErrTooLarge},
	} {
		f := newFixture(nil)
		f.limit = 8 << 20
		r := f.read(t, Response{ContentType: textType, Body: c.body})
		require.ErrorIs(t, r.Err, c.want, name)
		require.Zero(t, r.Samples(), name)
		require.Zero(t, r.Memory(), name)
	}
}

func TestLinesBeyondSampleLimitAreLimited(t *testing.T) {
	f := newFixture(nil)
	f.page.Configure(&config.ScrapeConfig{SampleLimit: 1})
	f.limit = 1 << 20
	require.ErrorIs(t, f.readText(t, exposition(0, 1000)).Err, ErrSampleLimit)
	r := f.readText(t, exposition(0, 20_000))
	require.ErrorIs(t, r.Err, ErrSampleLimit, "the target's own limit takes precedence")
	require.Zero(t, r.scraped, "the lines were not counted to the end")
}

// The write path copies the key of a new series for each of its samples.
func TestRepeatedLinesCountWithTheirKeys(t *testing.T) {
	const labelBytes = 10_000
	job := &config.ScrapeConfig{HonorTimestamps: true}
	target := scrape.NewTarget(labels.FromStrings("long", strings.Repeat("x", labelBytes)), job, nil, nil)
	f := &fixture{page: NewPool(100*labelBytes).NewPage(target, job)}
	history := func(name string, samples int) string {
		var text strings.Builder
		for time := range samples {
			fmt.Fprintf(&text, "%s 1 %d\n", name, time)
		}
		return text.String()
	}

	r := f.readText(t, history("a", 90))
	require.NoError(t, r.Err)
	require.Greater(t, r.WriteBytes(), int64(90*labelBytes))

	r = f.readText(t, history("a", 110))
	require.ErrorContains(t, r.Err, "the labels total more than")
	require.Zero(t, r.Samples())
}

func TestCorruptCompression(t *testing.T) {
	compressed := compress(exposition(0, 100))
	for _, body := range [][]byte{nil, []byte("a 1\n"), compressed[:len(compressed)-4]} {
		r := newFixture(nil).read(t, Response{ContentType: textType, ContentEncoding: "gzip", Body: bytes.NewReader(body)})
		require.Error(t, r.Err)
		require.Zero(t, r.Samples())
	}
}

func TestSeriesKeepTheirNumbers(t *testing.T) {
	table := NewTable()
	first, second := newFixture(table), newFixture(table)
	b := first.resolve(t, "a 1\nmoved 1\n")
	require.NotZero(t, b.NewKeyBytes)
	b.Ref(1, b.Series[1].Key).SetNumber("shard", 7)
	table.Stored(&first.list, b)
	for _, f := range []*fixture{first, second} {
		b = f.resolve(t, "moved 1\n")
		require.EqualValues(t, 7, b.Ref(0, b.Series[0].Key).Number("shard"))
		require.Zero(t, b.NewKeyBytes)
	}
}

func TestSeriesShareTheirLabels(t *testing.T) {
	var text strings.Builder
	for metric := range 10 {
		for bound := range 10 {
			fmt.Fprintf(&text, "m%d{A=\"b\",id=%q,le=\"%d\",pod=%[2]q} 1\n", metric, strings.Repeat("x", 5000), bound)
		}
	}
	r := newFixture(nil).readText(t, text.String())
	require.Less(t, r.Memory(), int64(50_000))
	require.Greater(t, r.WriteBytes(), int64(text.Len()))
}

func TestPageMovesToAnotherTable(t *testing.T) {
	f := newFixture(NewTable())
	f.resolve(t, "a 1\nb 1\n")
	f.table = NewTable()
	f.list = List{}
	f.resolve(t, "a 1\nb 1\n")
	require.Equal(t, 2, f.table.Len())
	require.Equal(t, 1, f.resolve(t, "a 1\n").Markers)
}

func compress(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text) // writes to memory
	_ = w.Close()
	return out.Bytes()
}

// BenchmarkScrape reads compressed responses with 5,000 series, and builds their batches.
func BenchmarkScrape(b *testing.B) {
	const series = 5000
	for name, changed := range map[string]int{"known": 0, "churn": series / 10, "new": series} {
		b.Run(name, func(b *testing.B) {
			f := newFixture(NewTable())
			bodies := [][]byte{compress(exposition(0, series)), compress(exposition(changed, changed+series))}
			for i := 0; b.Loop(); i++ {
				r := f.read(b, Response{ContentType: textType, ContentEncoding: "gzip", Body: bytes.NewReader(bodies[i%2])})
				batch := f.page.pool.NewBatch(r.Samples())
				f.table.Resolve(&f.list, r, batch)
				f.table.Stored(&f.list, batch)
				batch.Release()
				r.Release()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*series), "ns/sample")
		})
	}
}

func TestHighBodySizeLimitAllowsNoMoreWork(t *testing.T) {
	for size, want := range map[int64]int64{1000: 32 << 20, 100 << 20: 100 << 20} {
		require.Equal(t, want, (&body{limit: 1 << 30, size: size}).workBytes())
	}
	require.EqualValues(t, 1<<20, (&body{limit: 1 << 20}).workBytes())
}

func TestExemplarLabelsAreUnescapedOnce(t *testing.T) {
	const want = `C:\new "a"`
	const text = `a_total 1 # {path="C:\\new \"a\""} 1` + "\n# EOF\n"
	metric := counter(1)
	metric.Counter.Exemplar = &dto.Exemplar{Value: new(1.0), Label: []*dto.LabelPair{{Name: new("path"), Value: new(want)}}}

	for contentType, body := range map[string][]byte{openMetricsType: []byte(text), protobufType: encodeFamilies(t, counterFamily("a_total", metric))} {
		for _, convert := range []bool{false, true} {
			f := newFixture(nil)
			f.page.parserOptions.ConvertClassicHistogramsToNHCB = convert
			for range 2 { // The second scrape knows the line.
				r := f.read(t, Response{ContentType: contentType, Body: bytes.NewReader(body)})
				require.Len(t, r.exemplars, 1)
				require.Equal(t, want, model.KeyLabels(r.exemplars[0].Labels).Get("path"), contentType)
			}
		}
	}
}
