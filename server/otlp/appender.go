package otlp

import (
	"cmp"
	"slices"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// A batch is stored when it reaches batchSamples samples or batchBytes bytes of labels.
const (
	batchSamples = 20000
	batchBytes   = 2 << 20
)

// appender stores the translated series in batches, and records the outcome of each data point.
type appender struct {
	*decoder
	request *ingest.Request

	batch     model.Batch
	keys      arena    // of batch
	size      int      // bytes of keys in batch
	sources   []*point // per series of batch; nil for target_info
	described map[description]bool
	warning   string // about data points that were stored
	merged    string // a warning that several resources or senders share a series
	// resourceRemedy is the advice for the first two resources of the request that share a series.
	resourceRemedy string

	late lateCounters

	samples   sampleSet  // of the whole request
	unchecked checkBatch // for checkSenders
	flushed   int        // series in earlier batches
	hasDeltas bool
}

// reset keeps only the capacity of the buffers.
func (a *appender) reset() {
	a.resetBatch()
	clear(a.described)
	*a = appender{
		decoder:   a.decoder,
		batch:     a.batch,
		keys:      a.keys,
		sources:   a.sources,
		described: a.described,
		samples:   a.samples,
		late:      lateCounters{exports: emptied(a.late.exports)},
	}
}

func (a *appender) resetBatch() {
	a.batch.Reset()
	a.keys.reset()
	a.sources = emptied(a.sources)
	a.size = 0
}

// add adds a sample of a data point with its exemplars, which it sorts. The key must be from a.keys.
func (a *appender) add(key []byte, s *sample, exemplars []model.Exemplar) {
	source := &a.points[s.point]
	if a.late.zeroAt != nil {
		a.addZero(key, s)
	}

	a.fail(a.merge(key, s))
	if len(exemplars) > 0 {
		slices.SortFunc(exemplars, func(x, y model.Exemplar) int {
			return cmp.Or(cmp.Compare(x.T, y.T), cmp.Compare(x.Value, y.Value), model.CompareKeys(x.Labels, y.Labels))
		})
		for _, e := range exemplars {
			a.batch.Exemplars = push(a.meter, a.batch.Exemplars, e)
		}
	}
	a.endSeries(key, source)
}

// addInfo adds a series with the value 1 at the given times. The key must be from a.keys.
func (a *appender) addInfo(key []byte, times []int64) {
	for _, t := range times {
		a.appendFloat(t, 0, 1)
	}
	a.endSeries(key, nil)
}

func (a *appender) appendFloat(t, start int64, v float64) {
	b := &a.batch
	b.T = append(b.T, t)
	b.ST = append(b.ST, start)
	b.V = append(b.V, v)
}

// endSeries adds a series with the samples and exemplars since the previous one, unless there are none. It stores the
// batch if that is full.
func (a *appender) endSeries(key []byte, source *point) {
	b := &a.batch
	previous := &model.BatchSeries{}
	if len(b.Series) > 0 {
		previous = &b.Series[len(b.Series)-1]
	}
	if len(b.T) > previous.To || len(b.Hist) > previous.HTo || len(b.Exemplars) > previous.ETo {
		s := extend(&b.Series)
		s.Key = key
		s.From, s.To = previous.To, len(b.T)
		s.HFrom, s.HTo = previous.HTo, len(b.Hist)
		s.EFrom, s.ETo = previous.ETo, len(b.Exemplars)
		a.sources = append(a.sources, source)
	}
	a.size += len(key)
	if len(b.T)+len(b.Hist) >= batchSamples || a.size >= batchBytes {
		a.flush()
	}
}

// description identifies the metadata of a request. Queries must know if a name has both temporalities.
type description struct {
	metric string
	delta  bool
}

// describe adds the metadata of a metric, unless the request already has some for its name and temporality.
func (a *appender) describe(m model.Metadata) {
	if key := (description{m.Metric, m.Type == temporality.DeltaType}); !a.described[key] {
		a.described[key] = true
		a.batch.Metadata = append(a.batch.Metadata, m)
	}
}

// reject reports a data point that is not stored completely, once.
func (a *appender) reject(p *point, key []byte, reason error) {
	if !p.rejected {
		p.rejected = true
		a.request.Reject(key, reason)
	}
}

// skip rejects a data point instead of adding its only sample. The key must be from a.keys.
func (a *appender) skip(p *point, key []byte, reason error) {
	a.reject(p, key, reason)
	a.endSeries(key, p)
}

// warn sets the warning of the response, unless there is one.
func (a *appender) warn(warning string) { a.warning = cmp.Or(a.warning, warning) }

// flush stores the batch, unless the request has failed.
func (a *appender) flush() {
	a.checkSenders()
	a.storeZeros()

	if a.err == nil && len(a.batch.Series) > 0 {
		res, err := a.request.Append(&a.batch)
		a.fail(err)
		for _, x := range res.Rejected {
			if source := a.sources[x.Series]; source != nil {
				source.rejected = true
			}
		}
	}
	a.flushed += len(a.batch.Series)
	a.resetBatch()
}
