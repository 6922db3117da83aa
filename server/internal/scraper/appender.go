package scraper

import (
	"context"
	"fmt"
	"hash/maphash"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/shard/model"
)

// labelStep is the number of bytes by which the charge for labels grows ahead of their size.
const labelStep = 16 << 10

// scrapeBatch is the result of one scrape. Until seriesTable.resolve has run, Series has one entry for
// each element of samples.
type scrapeBatch struct {
	model.Batch
	samples  []sample
	time     int64     // of the scrape, in milliseconds
	keys     []byte    // memory of the latest keys
	keyBytes int       // of all keys
	listed   []*series // scratch space of seriesTable.resolve
}

type sample struct {
	labels    labels.Labels
	time      int64
	exemplars uint32 // fingerprint; 0 if there are none
}

func (b *scrapeBatch) reset() {
	b.Batch.Reset()
	clear(b.samples)
	if b.keyBytes > cap(b.keys) {
		b.keys = make([]byte, 0, b.keyBytes+b.keyBytes/8)
	}
	b.samples, b.keys, b.keyBytes = b.samples[:0], b.keys[:0], 0
}

// key encodes labels without allocating. Keys are not cached between scrapes, because that would add
// a fifth to the server's memory and save little CPU time.
func (b *scrapeBatch) key(ls labels.Labels) []byte {
	if size := 3 * int(ls.ByteSize()); size > cap(b.keys)-len(b.keys) { // with append, the keys would retain every earlier copy
		b.keys = make([]byte, 0, max(size, 64<<10))
	}
	start := len(b.keys)
	b.keys = model.AppendKey(b.keys, ls)
	b.keyBytes += len(b.keys) - start
	return b.keys[start:len(b.keys):len(b.keys)]
}

// appender collects one scrape. It implements storage.AppenderV2.
type appender struct {
	scraper *Scraper
	term    *term // in which the scrape began; nil if this node was not scraping
	target  *scrape.Target
	start   scrapeStart
	batch   *scrapeBatch // nil until the response has arrived; holds one of the scraper's slots
	weight  int64        // held of memoryBudget.writes

	key            targetKey
	cache          scrape.MetricMetadataStore // the target's scrape cache
	previousScrape time.Time
	labelBytes     int64 // of the appended series; see charge.labels
	chargedBytes   int64 // the maximum of labelBytes that the target's charge covers
}

// AppenderV2 implements storage.AppendableV2. The scrape package calls it before it sends a request.
func (s *Scraper) AppenderV2(ctx context.Context) storage.AppenderV2 {
	target, _ := scrape.TargetFromContext(ctx) // set because of PassMetadataInContext
	cache, _ := scrape.MetricMetadataStoreFromContext(ctx)
	return &appender{scraper: s, term: s.term.Load(), target: target, start: s.startScrape(target),
		key: keyOf(target), cache: cache, previousScrape: target.LastScrape()}
}

// Append adds a sample. It returns no series reference, which turns off the scrape package's tracking
// of stale series. The labels of a known series still come from the scrape cache.
func (a *appender) Append(_ storage.SeriesRef, ls labels.Labels, _, t int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram,
	o storage.AppendV2Options) (storage.SeriesRef, error) {
	if o.RejectOutOfOrder || a.term == nil { // the option is set only for speculative stale markers
		return 0, nil
	}
	if a.batch == nil {
		a.weight = a.scraper.memory.startWrite(a.key)
		a.scraper.slots <- struct{}{}
		a.batch = a.scraper.batches.Get().(*scrapeBatch)
	}
	b := a.batch
	entry := model.BatchSeries{Key: b.key(ls), From: len(b.T), HFrom: len(b.Hist), EFrom: len(b.Exemplars)}
	if h != nil || fh != nil {
		b.Hist = append(b.Hist, model.HistogramSample{T: t, H: h, FH: fh})
	} else {
		b.T, b.V = append(b.T, t), append(b.V, v)
	}
	for _, e := range o.Exemplars {
		b.Exemplars = append(b.Exemplars, model.Exemplar{T: e.Ts, Value: e.Value, Labels: b.key(e.Labels)})
	}
	if limit := a.scraper.memory.targetLimit / 2; int64(b.keyBytes) > limit { // relabeling can multiply the labels of a response
		return 0, fmt.Errorf("scrape memory limit exceeded: the labels total more than %d bytes after relabeling", limit)
	}
	a.labelBytes += int64(ls.ByteSize()) + seriesBytes
	if a.labelBytes > a.chargedBytes {
		if err := a.chargeLabels(); err != nil {
			return 0, err
		}
	}
	entry.To, entry.HTo, entry.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
	b.Series = append(b.Series, entry)
	b.samples = append(b.samples, sample{ls, t, fingerprint(a.scraper.seed, o.Exemplars)})
	b.time = t // every scrape ends with up and the other generated series
	return 0, nil
}

// chargeLabels raises chargedBytes to at least labelBytes, before the scrape package caches those labels.
func (a *appender) chargeLabels() error {
	memory := a.scraper.memory
	a.chargedBytes = memory.get(a.key).maxLabels()
	if a.labelBytes <= a.chargedBytes {
		return nil
	}
	if a.target.LastScrape().Equal(a.previousScrape) {
		a.chargedBytes = a.labelBytes + labelStep
		return memory.growLabels(a.key, a.chargedBytes)
	}
	// The scrape has ended, and up and the other generated series must be written even without memory.
	_ = memory.growLabels(a.key, a.labelBytes)
	return nil
}

// fingerprint identifies the exemplars of a sample. It omits timestamps that the scrape assigned,
// so that an exemplar is stored once, however long the target exposes it.
func fingerprint(seed maphash.Seed, exemplars []exemplar.Exemplar) (sum uint32) {
	for _, e := range exemplars {
		if !e.HasTs {
			e.Ts = 0
		}
		sum = uint32(maphash.Comparable(seed, [4]uint64{uint64(sum), e.Labels.Hash(), math.Float64bits(e.Value), uint64(e.Ts)})) | 1
	}
	return sum
}

// Commit stores the scrape. It reports failures itself, because the scrape package would log one
// line per target and interval.
func (a *appender) Commit() error {
	if a.batch != nil {
		a.batch.correctTime(a.start.time)
		a.term.commit(a.target, a.start, a.batch)
		a.settleCharge()
		a.releaseBatch()
	}
	return nil
}

// Rollback discards the scrape. The scrape package has already cached some of its series, in addition to those of
// the previous scrape, so the cache is dropped.
func (a *appender) Rollback() error {
	if a.batch != nil {
		a.dropCache()
		a.releaseBatch()
	}
	return nil
}

func (a *appender) releaseBatch() {
	const sampleBytes = 128 // without the key
	if b := a.batch; worthPooling(b.keyBytes+sampleBytes*len(b.samples), cap(b.keys)+sampleBytes*cap(b.samples)) {
		b.reset()
		a.scraper.batches.Put(b)
	}
	a.batch = nil
	<-a.scraper.slots
	a.scraper.memory.endWrite(a.weight)
}
