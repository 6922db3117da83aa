package scrapepage

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"math"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"unique"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/starttime"
)

// unlimitedBody replaces a body_size_limit of 0. Multiples of it do not overflow.
const unlimitedBody = math.MaxInt64 >> 12

// Pool has the buffers and hash seeds that all pages share.
type Pool struct {
	hasher           hasher
	maxKeyBytes      int64
	readBytes        atomic.Int64
	scans, keyChunks sync.Pool
	results          sizedPool[Result]
	batches          sizedPool[Batch]
}

// NewPool returns a Pool with random seeds. A scrape fails if the keys of its series total more than maxKeyBytes.
func NewPool(maxKeyBytes int64) *Pool {
	p := &Pool{hasher: hasher{maphash.MakeSeed(), maphash.MakeSeed()}, maxKeyBytes: min(maxKeyBytes, math.MaxInt32)} // a dictionary has 32-bit offsets
	p.keyChunks.New = func() any { return &keyChunk{} }
	p.scans.New = func() any {
		symbols := labels.NewSymbolTable()
		return &scan{window: make([]byte, 0, windowBytes), symbols: symbols, builder: labels.NewBuilderWithSymbolTable(symbols)}
	}
	return p
}

// ReadBytes returns the memory of the samples of known lines in all unreleased results, which Result.Memory does not include.
func (p *Pool) ReadBytes() int64 { return p.readBytes.Load() }

// Page is what is remembered about the responses of one target.
type Page struct {
	pool          *Pool
	target        *scrape.Target
	targetLabels  []labels.Label
	job           *config.ScrapeConfig
	rules         labelRules
	parserOptions textparse.ParserOptions

	format   format             // of the response from which the lines are
	lines    lineTable[*series] // the series of a dropped line is nil
	comments lineTable[unique.Handle[comment]]
	report   [len(reportNames)]*series
	table    *Table // the last that has resolved the series
	metadata *Metadata
	scrapes  uint64

	lineBytes, metadataBytes int64
	keyBytes                 int64 // of the complete keys of all lines
	wastedBytes              int64 // the part of lineBytes for the keys of series that have ended
	fragmented               bool  // see keyMeter.fragmented
	textBytes                int   // of the last response, if it was read completely before it was parsed
	reserved                 int64 // bytes that the last successful scrape needed
	failures                 int   // number of consecutive failed or empty scrapes
}

// NewPage returns the empty Page of a target. The job must not be modified afterwards.
func (p *Pool) NewPage(target *scrape.Target, job *config.ScrapeConfig) *Page {
	page := &Page{pool: p, target: target, metadata: &Metadata{}}
	target.LabelsRange(func(l labels.Label) { page.targetLabels = append(page.targetLabels, l) })
	page.Configure(job)
	return page
}

// Metadata returns the metadata of the target, which each scrape updates.
func (p *Page) Metadata() *Metadata { return p.metadata }

// Configure replaces the job. The Page forgets its lines if their series can change.
func (p *Page) Configure(job *config.ScrapeConfig) {
	if job == p.job {
		return
	}
	p.job = job
	p.parserOptions = textparse.ParserOptions{
		IgnoreNativeHistograms:                  !p.option("__scrape_native_histograms__", job.ScrapeNativeHistogramsEnabled()),
		ConvertClassicHistogramsToNHCB:          p.option("__convert_classic_histograms_to_nhcb__", job.ConvertClassicHistogramsToNHCBEnabled()),
		KeepClassicOnClassicAndNativeHistograms: p.option("__always_scrape_classic_histograms__", job.AlwaysScrapeClassicHistogramsEnabled()),
		FallbackContentType:                     job.ScrapeFallbackProtocol.HeaderMediaType(),
	}
	rules := labelRulesOf(job)
	if !reflect.DeepEqual(rules, p.rules) {
		p.forgetLines()
		p.forgetMetadata()
	}
	p.rules = rules
}

// ScrapesNativeHistograms reports whether the job or a label of the target enables native histograms.
func (p *Page) ScrapesNativeHistograms() bool { return !p.parserOptions.IgnoreNativeHistograms }

// option returns the value of a target label that overrides an option of the job.
func (p *Page) option(label string, jobValue bool) bool {
	value, err := strconv.ParseBool(p.target.GetValue(label))
	if err != nil {
		return jobValue
	}
	return value
}

func (p *Page) forgetLines() {
	p.format = formatNone
	p.lines = lineTable[*series]{}
	p.comments = lineTable[unique.Handle[comment]]{}
	p.lineBytes = 0
	p.keyBytes = 0
	p.wastedBytes = 0
	p.fragmented = false
	p.textBytes = 0
}

func (p *Page) forgetMetadata() {
	p.metadata.clear()
	p.metadataBytes = 0
}

// scan has the buffers for reading a response, and its state.
type scan struct {
	scanState
	body            body
	window          []byte
	text            []byte // the input of a parser
	key             []byte
	comments        []comment // of the response so far
	parsedExemplars []exemplar.Exemplar
	symbols         *labels.SymbolTable
	builder         *labels.Builder
	exemplarLabels  labels.ScratchBuilder
	seriesText      seriesText
}

// scanState is the part of a scan that is reset for each response.
type scanState struct {
	ctx    context.Context
	page   *Page
	result *Result
	hasher hasher
	format format

	replacesText bool             // see Response.ReplacesText
	family       starttime.Family // of the last TYPE line of OpenMetrics
	point        metricPoint
	lookupBytes  int64 // see maxLookupExpansion

	labels     labels.Labels          // of the current sample
	metricType commonmodel.MetricType // of the last TYPE line
	labelWork  int                    // see freeLabelWork
	parsers    int                    // number of lines that were parsed separately
	admitted   uint                   // number of samples that count against the sample limit
	keys       keyEncoder
	limitErr   error
	metric     metricDecoder
	families   ingest.ScrapedFamilies
	rejected   bool // by families or ingest.CheckScraped

	reserve                      func(total int64) error
	reserved                     int64
	newLineBytes, temporaryBytes int64
	newKeyBytes                  int64
	estimate                     int64 // of ingest.CheckScraped
	copiedBytes, decodedBytes    int64 // see holdForParser
	outOfMemory                  bool
}

// Read reads the response of a scrape at a time in Unix milliseconds. It calls reserve with the total memory of the target
// before that exceeds the previous Result.Memory, and fails if reserve does. The previous Result must have been released.
func (p *Page) Read(ctx context.Context, time int64, res Response, reserve func(total int64) error) *Result {
	r := p.newResult(time)
	r.samples = slices.Grow(r.samples, len(p.lines.lines))
	r.readBytes = sampleBytes * int64(len(p.lines.lines))
	p.pool.readBytes.Add(r.readBytes)
	s := p.pool.scans.Get().(*scan)
	s.scanState = scanState{ctx: ctx, page: p, result: r, hasher: p.pool.hasher, reserve: reserve, reserved: p.reserved, replacesText: res.ReplacesText}
	s.body.open(res, cmp.Or(int64(p.job.BodySizeLimit), unlimitedBody))
	err := s.read(res.ContentType)
	s.body.discard(s.window)                // an incomplete or oversized body takes precedence over its contents
	if s.outOfMemory && s.limitErr != nil { // the scrape would also fail with more memory
		err = s.limitErr
	}
	r.Err = s.finish(cmp.Or(s.body.failure(), err, s.limitErr))
	r.IsText = s.format == formatText || s.format == formatOpenMetrics
	if r.Err != nil {
		r.discardSamples()
	}
	s.release()
	return r
}

// Fail returns the result of a scrape that has no response to read.
func (p *Page) Fail(time int64, err error) *Result {
	r := p.newResult(time)
	r.Err = err
	p.countFailure()
	return r
}

func (s *scan) read(contentType string) (err error) {
	start := s.body.fill(s.window)
	if len(start) == 0 {
		return nil // an empty response needs no content type
	}
	s.format, err = formatOf(contentType, s.page.parserOptions.FallbackContentType)
	if err != nil {
		return err
	}
	if s.format == formatProtobuf {
		return s.streamFamilies(start)
	}

	// A line that is valid in one format can be invalid in another.
	sameFormat := s.page.format == s.format || s.page.format == formatNone
	if sameFormat && !s.convertsText() {
		return s.stream(start)
	}
	return s.parseAll(start, contentType)
}

// convertsText reports whether the response is text whose classic histograms are converted.
func (s *scan) convertsText() bool {
	return s.format != formatProtobuf && s.page.parserOptions.ConvertClassicHistogramsToNHCB
}

// finish updates the Page and the counts of the Result after a response has been read with an error, or nil.
func (s *scan) finish(err error) error {
	p, r := s.page, s.result
	r.BodyBytes = s.body.size
	complete := s.body.failure() == nil && !s.outOfMemory && !s.rejected
	if complete && s.body.size > 0 {
		p.metadataBytes = p.metadata.update(s.comments, p.scrapes)
	}
	if err == nil && s.body.size > 0 {
		err = s.commit()
		if err == nil {
			return nil
		}
	}
	p.lines.abort()
	p.comments.abort()
	p.countFailure()
	if s.outOfMemory { // The next scrape can use the memory of the old lines.
		p.forgetLines()
		p.forgetMetadata()
	}
	if !complete || s.outOfMemory {
		r.counts = counts{}
	}
	switch {
	case errors.Is(err, ErrBodySize):
		r.BodyBytes = -1
	case s.body.failure() != nil:
		r.BodyBytes = 0
	}
	return err
}

// commit replaces the lines of the Page with those of the response, and reserves their memory.
func (s *scan) commit() error {
	p := s.page
	p.format = s.format
	if s.convertsText() {
		p.format = formatConverted
		p.textBytes = len(s.text)
	} else {
		p.textBytes = 0
	}
	s.keys.finish()
	commentsChanged := p.comments.commit()
	if p.lines.commit() || commentsChanged {
		p.measureLines()
	}
	if err := s.checkKeyBytes(p.keyBytes); err != nil {
		return err
	}
	needed := max(s.estimate, p.retainedBytes()+s.temporaryBytes)
	if needed > s.reserved && p.wastedBytes > 0 && s.reserve(needed) != nil { // Table.Resolve releases the waste.
		p.lineBytes -= p.wastedBytes
		p.wastedBytes = 0
		p.fragmented = true
		needed = max(s.estimate, p.retainedBytes()+s.temporaryBytes)
	}
	if err := s.require(needed); err != nil {
		return err
	}
	p.keepReserved(needed)
	return nil
}

// release returns a scan to its pool, without references to the response.
func (s *scan) release() {
	pool := s.page.pool
	s.scanState = scanState{}
	s.body.wire.R = nil
	s.builder.Reset(labels.EmptyLabels())
	if !worthPooling(cap(s.text)) {
		s.text = nil
	}
	clear(s.comments)
	if !worthPooling(commentBytes * cap(s.comments)) {
		s.comments = nil
	}
	s.comments = s.comments[:0]
	s.parsedExemplars = nil
	s.exemplarLabels = labels.ScratchBuilder{}
	pool.scans.Put(s)
}
