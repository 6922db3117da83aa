package scrapepage

import (
	"iter"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// reportNames are the series that describe a scrape. The last three require extra_scrape_metrics.
var reportNames = [...]string{
	"up", "scrape_duration_seconds", "scrape_samples_scraped", "scrape_samples_post_metric_relabeling", "scrape_series_added",
	"scrape_timeout_seconds", "scrape_sample_limit", "scrape_body_size_bytes",
}

// Result is the outcome of one scrape. It is valid until Release.
type Result struct {
	// Time is the timestamp of the scrape, in Unix milliseconds.
	Time int64
	// Number counts the results of the Page, starting at 1.
	Number uint64
	// Err is the reason why the scrape has failed. The Result then has no samples except those of AddReport.
	Err error
	// BodyBytes is the decompressed size of the response. It is -1 after ErrBodySize, and 0 if there is no complete response.
	BodyBytes int64
	// IsText reports whether the response was in a text format.
	IsText bool
	counts

	page               *Page
	class              sizeClass
	readBytes          int64 // its part of Pool.ReadBytes
	previousWriteBytes int64 // Page.writeBytes before the scrape
	repeatedSamples    int64 // further samples of lines that have occurred before
	repeatedKeyBytes   int64 // of the keys of those samples
	samples            []sample
	extras             []extra
	exemplars          []model.Exemplar
	report             []float64 // in the order of reportNames
}

// counts are numbers of samples.
type counts struct {
	// RepeatedLines were dropped because an earlier line has the same text before its value.
	RepeatedLines int
	// TooNew were dropped because their timestamps are more than 10 minutes ahead.
	TooNew int

	scraped int
	kept    int // by relabeling
	added   int // of new lines
}

func (p *Page) newResult(time int64) *Result {
	p.scrapes++
	class := classOf(len(p.lines.lines))
	r := p.pool.results.get(class)
	r.class = class
	r.page = p
	r.Time = time
	r.Number = p.scrapes
	r.previousWriteBytes = p.writeBytes()
	return r
}

// AddReport adds up and the other series that describe the scrape.
func (r *Result) AddReport(duration, timeout time.Duration) {
	p := r.page
	up := 0.0
	if r.Err == nil {
		up = 1
	}
	r.report = append(r.report[:0], up, duration.Seconds(), float64(r.scraped), float64(r.kept), float64(r.added))
	if p.job.ExtraScrapeMetricsEnabled() {
		r.report = append(r.report, timeout.Seconds(), float64(p.job.SampleLimit), float64(r.BodyBytes))
	}
	var encoder keyEncoder
	for i := range r.report {
		if p.report[i] == nil {
			p.report[i] = encoder.newSeries(p.reportKey(reportNames[i]))
		}
	}
	encoder.finish()
}

func (p *Page) reportKey(name string) []byte {
	b := labels.NewBuilder(labels.New(p.targetLabels...))
	b.Set(commonmodel.MetricNameLabel, name)
	return model.AppendKey(nil, b.Labels())
}

// Samples returns the number of samples, including those of AddReport.
func (r *Result) Samples() int { return len(r.samples) + len(r.report) }

// Keys returns the series key of each sample, including those of AddReport, and whether the sample has its own timestamp
// although its series gets stale markers. Each key is valid until the next one.
func (r *Result) Keys() iter.Seq2[[]byte, bool] {
	return func(yield func([]byte, bool) bool) {
		if !r.yieldKeys(func(*sample) bool { return true }, yield) {
			return
		}
		for _, s := range r.page.report[:len(r.report)] {
			if !yield(s.appendKey(nil), false) {
				return
			}
		}
	}
}

// NewKeys is like Keys, but only for the lines that the Page did not know.
func (r *Result) NewKeys() iter.Seq2[[]byte, bool] {
	return func(yield func([]byte, bool) bool) {
		if r.added > 0 {
			r.yieldKeys(func(x *sample) bool { return x.isNew }, yield)
		}
	}
}

func (r *Result) yieldKeys(selected func(*sample) bool, yield func([]byte, bool) bool) (completed bool) {
	var key []byte
	for i := range r.samples {
		x := &r.samples[i]
		if !selected(x) {
			continue
		}
		key = r.page.lines.lines[x.line].value.appendKey(key[:0])
		if !yield(key, x.tracked && x.time != r.Time) {
			return false
		}
	}
	return true
}

// Memory returns the number of bytes that must remain reserved for the target until its next scrape.
func (r *Result) Memory() int64 { return max(r.page.reserved, r.page.retainedBytes()) }

// WriteBytes estimates the memory for building and writing the batch, including its stale markers.
func (r *Result) WriteBytes() int64 {
	return keyChunkBytes + max(r.previousWriteBytes, r.page.writeBytes()) + writeBytes(r.repeatedSamples, r.repeatedKeyBytes)
}

func (r *Result) discardSamples() {
	clear(r.extras)
	clear(r.exemplars)
	r.samples = r.samples[:0]
	r.extras = r.extras[:0]
	r.exemplars = r.exemplars[:0]
	r.repeatedSamples = 0
	r.repeatedKeyBytes = 0
}

// Retract releases a failed Result that another attempt of the same scrape replaces, so that the scrape counts only once.
func (r *Result) Retract() {
	r.page.scrapes--
	r.page.failures--
	r.Release()
}

// Release returns the buffers of the Result to its Pool.
func (r *Result) Release() {
	pool := r.page.pool
	pool.readBytes.Add(-r.readBytes)
	if !worthPooling(sampleBytes * cap(r.samples)) {
		return
	}
	r.discardSamples()
	*r = Result{class: r.class, samples: r.samples, extras: r.extras, exemplars: r.exemplars, report: r.report[:0]}
	pool.results.put(r.class, r, cap(r.samples))
}
