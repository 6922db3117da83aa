package api

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/promjson"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	maxNotes       = 10      // warnings and infos shown of a query, each
	pooledBytesMax = 1 << 20 // larger buffers are left to the garbage collector
)

// answer is a success: its data as something that encodes it.
type answer struct {
	data func(*encoder) error
	kind string // content type of data that comes without an envelope; "": it gets Prometheus'
	// packed is the content encoding of data that is compressed already.
	packed string
	notes  annotations.Annotations
	expr   string // that the notes point into
	// warnings tell what parts are missing
	warnings []string
	trace    *query.Trace // nil: not asked for
	done     func()       // called when the answer is encoded
	// result is set if the response consists only of its value and annotations, and can therefore be cached with it.
	result *query.Result
	// size is a generous estimate of the encoded data in bytes. If it is set, the response may be
	// streamed, and data may be called twice.
	size int
}

func (a *answer) close() {
	if a != nil && a.done != nil {
		a.done()
	}
}

// encoder appends JSON to a buffer of bounded size.
type encoder struct {
	buf []byte
	max int
	// flush is set if the response is streamed or compressed. It consumes buf whenever that has reached pieceBytes.
	flush   func([]byte) error
	flushed int          // bytes
	memory  budget.Meter // for buf or the compressed response, unless the response is streamed
	// compressor is nil until a buffered response is known to be compressed.
	compressor *compressor

	bounds *promjson.BoundCache // allocated for the first native histogram
}

func (a *API) newEncoder(read *budget.Read) *encoder {
	e := a.encoders.Get()
	if e == nil {
		e = &encoder{max: a.opts.MaxResponseBytes}
	}
	e.buf, e.memory = e.buf[:0], budget.Meter{Read: read}
	return e
}

func (a *API) free(e *encoder) {
	if cap(e.buf) > pooledBytesMax {
		e.buf = nil
	}
	a.stopCompressing(e)
	e.memory.Read = nil
	a.encoders.Put(e)
}

// check fails once the response is too large. It is called after each string, histogram or
// batch of points, so that the buffer overshoots by one of them at most.
func (e *encoder) check() error {
	if e.flushed+len(e.buf) > e.max {
		return &model.LimitError{What: "response bytes", Limit: int64(e.max), Flag: "query-max-response-bytes"}
	}
	if e.flush != nil && len(e.buf) >= pieceBytes {
		return e.flushAll()
	}
	if cap(e.buf) > max(pooledBytesMax, int(e.memory.Bytes())) {
		return e.memory.GrowTo(cap(e.buf))
	}
	return nil
}

// flushAll passes the buffer to e.flush and empties it.
func (e *encoder) flushAll() error {
	piece := e.buf
	e.buf = e.buf[:0]
	e.flushed += len(piece)
	return e.flush(piece)
}

func (e *encoder) raw(s string) { e.buf = append(e.buf, s...) }

func (e *encoder) answer(a *answer) error {
	if a.kind != "" {
		return a.data(e)
	}
	return e.envelope(a)
}

func (e *encoder) envelope(a *answer) error {
	e.raw(`{"status":"success","data":`)
	if err := a.data(e); err != nil {
		return err
	}
	if a.trace != nil {
		if err := e.trace(a.trace); err != nil {
			return err
		}
	}
	warnings, infos := query.Notes(a.expr, a.notes, maxNotes)
	warnings = append(warnings, a.warnings...)
	for _, n := range []struct {
		name string
		list []string
	}{{`,"warnings":`, warnings}, {`,"infos":`, infos}} {
		if len(n.list) > 0 {
			e.raw(n.name)
			if err := e.strings(n.list); err != nil {
				return err
			}
		}
	}
	e.raw(`}`)
	return e.check()
}

// reflect is for what is small and rare.
func (e *encoder) reflect(v any) error {
	b, err := json.Marshal(v)
	e.buf = append(e.buf, b...)
	return err
}

// reflectList is reflect for a long list, whose memory is charged as it grows.
func reflectList[T any](e *encoder, list []T) error {
	return e.list(len(list), func(i int) error { return e.reflect(&list[i]) })
}

// readable is reflect without escapes for HTML, as in ">=": for what no user has written.
func (e *encoder) readable(v any) error {
	var b bytes.Buffer
	w := json.NewEncoder(&b)
	w.SetEscapeHTML(false)
	err := w.Encode(v)
	e.buf = append(e.buf, bytes.TrimSpace(b.Bytes())...)
	return err
}

func (e *encoder) trace(t *query.Trace) error {
	e.raw(`,"trace":`)
	return e.reflect(t)
}

// roomAhead is the most room that is made at once for what is about to come.
const roomAhead = 16 << 20

// list encodes n things as an array. Room for all is made after the first, as if the others were
// like it: a buffer that grows with each of them is copied several times.
func (e *encoder) list(n int, each func(i int) error) error {
	e.raw(`[`)
	from := len(e.buf)
	for i := range n {
		if i > 0 {
			e.raw(`,`)
		}
		if err := each(i); err != nil {
			return err
		}
		if i == 0 && e.flush == nil {
			room := min((len(e.buf)-from+1)*(n-1)*9/8, roomAhead)
			if room > pooledBytesMax { // charged first, so that a read that waits for memory does not hold it already
				if err := e.memory.GrowTo(len(e.buf) + room); err != nil {
					return err
				}
			}
			e.buf = slices.Grow(e.buf, room)
		}
		if err := e.check(); err != nil {
			return err
		}
	}
	e.raw(`]`)
	return nil
}

func (e *encoder) strings(list []string) error {
	return e.list(len(list), func(i int) error { e.html(list[i]); return nil })
}

func (e *encoder) labelSets(list []labels.Labels) error {
	return e.list(len(list), func(i int) error { e.labels(list[i]); return nil })
}

// Generous estimates of encoded sizes, in bytes.
const (
	pointBytes  = 50
	bucketBytes = 90
)

func labelsSize(ls labels.Labels) int { return 2*int(ls.ByteSize()) + 32 }

func histogramSize(h *histogram.FloatHistogram) int {
	if h == nil {
		return 0
	}
	return bucketBytes * (2 + len(h.PositiveBuckets) + len(h.NegativeBuckets))
}

// valueSize estimates the size of a query result. CSV repeats the labels for each point.
func valueSize(v parser.Value, csv bool) (size int) {
	switch v := v.(type) {
	case promql.Vector:
		for i := range v {
			size += labelsSize(v[i].Metric) + pointBytes + histogramSize(v[i].H)
		}
	case promql.Matrix:
		for _, s := range v {
			points := len(s.Floats) + len(s.Histograms)
			if size += labelsSize(s.Metric) + points*pointBytes; csv {
				size += points * labelsSize(s.Metric)
			}
			for _, p := range s.Histograms {
				size += histogramSize(p.H)
			}
		}
	}
	return size
}

func (e *encoder) value(v parser.Value) error {
	switch v := v.(type) {
	case promql.Vector:
		return e.list(len(v), func(i int) error { e.sample(&v[i]); return nil })
	case promql.Matrix:
		return e.list(len(v), func(i int) error { return e.series(&v[i]) })
	case promql.Scalar:
		e.constant(v.T)
		e.raw(`"`)
		e.buf = strconv.AppendFloat(e.buf, v.V, 'f', -1, 64)
		e.raw(`"]`)
	case promql.String:
		e.constant(v.T)
		e.html(v.V)
		e.raw(`]`)
	}
	return nil
}

func (e *encoder) constant(t int64) {
	e.raw(`[`)
	e.buf = strconv.AppendFloat(e.buf, float64(t)/1000, 'f', -1, 64)
	e.raw(`,`)
}

func (e *encoder) sample(s *promql.Sample) {
	e.raw(`{"metric":`)
	e.labels(s.Metric)
	if s.H == nil {
		e.raw(`,"value":`)
		e.buf = appendPoint(e.buf, s.T, s.F)
	} else {
		e.raw(`,"histogram":`)
		e.histogramPoint(s.T, s.H)
	}
	e.raw(`}`)
}

func (e *encoder) series(s *promql.Series) error {
	e.raw(`{"metric":`)
	e.labels(s.Metric)
	if len(s.Floats) > 0 {
		e.raw(`,"values":`)
		if err := e.points(s.Floats); err != nil {
			return err
		}
	}
	if len(s.Histograms) > 0 {
		e.raw(`,"histograms":`)
		if err := e.list(len(s.Histograms), func(i int) error {
			e.histogramPoint(s.Histograms[i].T, s.Histograms[i].H)
			return nil
		}); err != nil {
			return err
		}
	}
	e.raw(`}`)
	return nil
}

// points encodes an array of points. It checks the size once per batch, because a check costs as much as a timestamp.
func (e *encoder) points(points []promql.FPoint) error {
	const batch = 32
	return e.list((len(points)+batch-1)/batch, func(i int) error {
		b := e.buf
		for _, p := range points[i*batch : min(len(points), (i+1)*batch)] {
			b = append(appendPoint(b, p.T, p.F), ',')
		}
		e.buf = b[:len(b)-1]
		return nil
	})
}

func appendPoint(b []byte, t int64, v float64) []byte {
	b = promjson.AppendTime(append(b, '['), t)
	b = promjson.AppendFloat(append(b, ','), v)
	return append(b, ']')
}

func (e *encoder) histogramPoint(t int64, h *histogram.FloatHistogram) {
	e.raw(`[`)
	e.timestamp(t)
	e.raw(`,`)
	e.histogram(h)
	e.raw(`]`)
}

func (e *encoder) histogram(h *histogram.FloatHistogram) {
	if e.bounds == nil {
		e.bounds = new(promjson.BoundCache)
	}
	e.buf = e.bounds.AppendHistogram(e.buf, h)
}

func (e *encoder) exemplars(list []model.SeriesExemplars) error {
	return e.list(len(list), func(i int) error {
		e.raw(`{"seriesLabels":`)
		e.labels(list[i].Labels)
		e.raw(`,"exemplars":`)
		ex := list[i].Exemplars
		err := e.list(len(ex), func(j int) error {
			e.raw(`{"labels":`)
			e.labels(model.KeyLabels(ex[j].Labels))
			e.raw(`,"value":`)
			e.float(ex[j].Value)
			e.raw(`,"timestamp":`)
			e.timestamp(ex[j].T)
			e.raw(`}`)
			return nil
		})
		e.raw(`}`)
		return err
	})
}

// metadata writes an object by metric; the list is sorted by it. Negative limits
// are none; a limit_per_metric of 0 is none too.
func (e *encoder) metadata(list []model.Metadata, limit, perMetric int) error {
	e.raw(`{`)
	metrics, inMetric := 0, 0
	for i, m := range list {
		if i == 0 || m.Metric != list[i-1].Metric {
			if limit >= 0 && metrics >= limit {
				break
			}
			if metrics++; metrics > 1 {
				e.raw(`],`)
			}
			e.html(m.Metric)
			e.raw(`:[`)
			inMetric = 0
		}
		if perMetric > 0 && inMetric >= perMetric {
			continue
		}
		if inMetric++; inMetric > 1 {
			e.raw(`,`)
		}
		e.raw(`{"type":`)
		e.html(m.Type)
		e.raw(`,"unit":`)
		e.html(m.Unit)
		e.raw(`,"help":`)
		e.html(m.Help)
		e.raw(`}`)
		if err := e.check(); err != nil {
			return err
		}
	}
	if metrics > 0 {
		e.raw(`]`)
	}
	e.raw(`}`)
	return nil
}

func (e *encoder) labels(ls labels.Labels) { e.buf = promjson.AppendLabels(e.buf, ls) }

func (e *encoder) timestamp(t int64) { e.buf = promjson.AppendTime(e.buf, t) }

func (e *encoder) float(f float64) { e.buf = promjson.AppendFloat(e.buf, f) }

func (e *encoder) html(s string) { e.buf = promjson.AppendHTML(e.buf, s) }

// body sets the response body. It is compressed if it is large enough and the client accepts gzip.
func (a *API) body(rc *fasthttp.RequestCtx, e *encoder) {
	if a.opts.GzipMinBytes >= 0 && len(rc.Response.Header.ContentEncoding()) == 0 && e.flushed+len(e.buf) >= a.opts.GzipMinBytes {
		rc.Response.Header.Add("Vary", "Accept-Encoding")
		if a.mayCompress(rc) {
			rc.Response.Header.SetContentEncoding("gzip")
			a.compress(e, e.buf)
			setBody(rc, e.compressor.finish())
			return
		}
	}
	setBody(rc, e.buf)
}

// setBody copies a buffer that will be reused, and takes over a larger one.
func setBody(rc *fasthttp.RequestCtx, buf []byte) {
	if cap(buf) <= pooledBytesMax {
		buf = slices.Clone(buf)
	}
	rc.Response.SetBodyRaw(buf)
}
