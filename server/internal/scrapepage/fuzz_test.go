package scrapepage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"testing"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/starttime"
	"github.com/strandline-db/strandline/shard/model"
)

// reference parses whole responses with Prometheus' parser. Like Prometheus, it keeps the labels of the lines that it knows.
// It has no starts for OpenMetrics, because that parser assigns them only in well-formed responses.
type reference struct {
	known map[string]labels.Labels
	help  map[string]string
}

func describeSample(key string, time, start int64, v float64, exemplars int) string {
	return fmt.Sprintf("%q %d %d %x %d", key, time, start, math.Float64bits(v), exemplars)
}

func (r *reference) parse(body []byte, contentType string, now int64) (samples []string, ok bool) {
	if len(body) == 0 {
		return nil, true
	}
	p, _ := textparse.New(bytes.Clone(body), contentType, nil, textparse.ParserOptions{IgnoreNativeHistograms: true})
	seen := map[string]labels.Labels{}
	var family starttime.Family
	for {
		entry, err := p.Next()
		switch {
		case errors.Is(err, io.EOF):
			r.known = seen
			return samples, true
		case err != nil:
			return nil, false
		case entry == textparse.EntryHelp:
			name, help := p.Help()
			r.help[string(name)] = string(help)
		case entry == textparse.EntryType && contentType == openMetricsType:
			name, metricType := p.Type()
			family = starttime.NewFamily(string(name), metricType)
		}
		if entry != textparse.EntrySeries {
			continue
		}
		text, timestamp, v := p.Series()
		if family.Role(text) == starttime.Created {
			continue
		}
		ls, repeated := seen[string(text)]
		known := repeated
		if !known {
			ls, known = r.known[string(text)]
		}
		if !known {
			p.Labels(&ls)
			ls = labels.NewBuilder(ls).Labels()
		}
		if !ls.IsEmpty() && (!ls.Has(commonmodel.MetricNameLabel) || !ls.IsValid(commonmodel.UTF8Validation)) {
			return nil, false
		}
		time := now
		if timestamp != nil {
			time = *timestamp
		}
		if known || time <= now+maxAhead || ls.IsEmpty() {
			seen[string(text)] = ls
		}
		if ls.IsEmpty() || repeated && timestamp == nil || time > now+maxAhead {
			continue
		}
		if _, duplicate := ls.HasDuplicateLabelNames(); duplicate {
			return nil, false
		}
		exemplars := 0
		for p.Exemplar(&exemplar.Exemplar{}) {
			exemplars++
		}
		var start int64
		if contentType == protobufType {
			start = starttime.FromMilliseconds(p.StartTimestamp())
		}
		samples = append(samples, describeSample(string(model.AppendKey(nil, ls)), time, start, v, exemplars))
	}
}

func describeResult(r *Result, contentType string) (samples []string) {
	for _, x := range r.samples {
		if contentType == openMetricsType {
			x.start = 0
		}
		exemplars := 0
		if x.extra > 0 {
			exemplars = r.extras[x.extra-1].to - r.extras[x.extra-1].from
		}
		samples = append(samples, describeSample(string(r.page.lines.lines[x.line].value.appendKey(nil)), x.time, x.start, x.value, exemplars))
	}
	return samples
}

// FuzzStream checks that streaming gives the same result as Prometheus' parser, whichever lines are known from earlier responses.
// The two lowest bits of formats select the formats of the responses.
func FuzzStream(f *testing.F) {
	const first = "# HELP a Text.\n# TYPE h histogram\nh_bucket{le=\"1\"} 1\na 1\na{b=\"} \"} 1\n{\"c.d\"} 1\n# EOF\n"
	for _, lines := range []string{
		"a 2", "a -0", "a +Inf", "a nan", "a 1e999", "a 0x1p3", "a 0x10", "a 1_0", "a .5", "a 9007199254740993", "a 12345678901234567890", "a ", "a",
		"a 1 5", "a 1 5.5", "a 1 -5", "a 1 +5", "a 1 NaN", "a 1 1e300", "a 1 99999999999999999999", "a 1 5 6", "a 1 ", "a  1", "a\t1", " a 1", "a 1\r",
		"a {b=\"c\"} 1", "a{b=\"} \"} 2 3", "a{b=\"} \"} 2 # {c=\"d\"} 1", "a 1\na 2", "a 1 1\na 2 2", "a{b=\"\n\"} 1", "a{b=\"1\",b=\"2\"} 1", "{\"c.d\"} 3",
		"", "#", "# EOF", "\x00", "a 1\x00", "# HELP a Text.\n\x00a 1", "# TYPE h histogram\n\x00a 1",
		"# HELP \"a\nb\" c", "# HELP a Other.\n# HELP a Text.", " # HELP a Other.", "\t#", " # EOF",
		"# TYPE h histogram\nh_bucket{le=\"2\"} 1", "# TYPE s summary\na{b=\"\n\",quantile=\"1\"} 1", "h_bucket{le=\"1\"} 2",
		"# TYPE a counter\na_total 1\na_created 2", "# TYPE a counter\na_created 1 2 # {b=\"c\"} 1\n# TYPE b gauge\na_created 2",
	} {
		for formats := range uint8(4) {
			f.Add([]byte(first), []byte(lines+"\na 7\n# EOF\n"), formats, uint8(30))
			f.Add([]byte(first), []byte(lines), formats, uint8(255))
		}
	}
	f.Fuzz(func(t *testing.T, first, second []byte, formats, window uint8) {
		target, ref := newFixture(nil), &reference{}
		target.setWindow(1 + int(window))
		for i, body := range [][]byte{first, second, second} {
			if !target.matches(t, ref, body, []string{textType, openMetricsType}[formats>>min(i, 1)&1], i) {
				return
			}
		}
	})
}

func (f *fixture) setWindow(bytes int) {
	newScan := f.page.pool.scans.New
	f.page.pool.scans.New = func() any {
		s := newScan().(*scan)
		s.window = make([]byte, 0, bytes)
		return s
	}
}

// matches requires that the response with a number has the same result as in the reference. It returns false if it is too large.
func (f *fixture) matches(t *testing.T, ref *reference, body []byte, contentType string, number int) bool {
	r := f.read(t, Response{ContentType: contentType, Body: bytes.NewReader(body)})
	defer r.Release()
	if errors.Is(r.Err, ingest.ErrTooLarge) {
		return false
	}
	ref.help = map[string]string{}
	want, ok := ref.parse(body, contentType, r.Time)
	require.Equal(t, ok, r.Err == nil, "response %d: %v", number, r.Err)
	require.Equal(t, want, describeResult(r, contentType), "response %d", number)
	if !ok {
		clear(ref.help)
	}
	for family, help := range ref.help {
		m, _ := f.page.Metadata().GetMetadata(family)
		require.Equal(t, help, m.Help, family)
	}
	return true
}
