package ingest

import (
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// These limits keep a written line well below maxLine, and a typical one below the 10 MiB that
// VictoriaMetrics imports by default.
const (
	// maxLineRows is the maximum number of floats, histograms and exemplars in a written line.
	maxLineRows = 100_000
	// maxLineBlobs is the number of bytes of histograms and exemplars after which a line ends.
	maxLineBlobs = 1 << 20
)

// WriteJSONLines writes the samples of one series as EncodeJSONLines encodes them.
func WriteJSONLines(w io.Writer, ls labels.Labels, c *model.Columns) error {
	for line, err := range EncodeJSONLines(ls, c, nil, 0) {
		if err != nil {
			return err
		}
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	return nil
}

// EncodeJSONLines yields the samples and exemplars of one series as lines that end in a newline.
// ParseJSONLines reads them back bit for bit. A line has at most maxRows floats, histograms and
// exemplars in total. It is also split as needed to remain importable, so maxRows may be 0.
func EncodeJSONLines(ls labels.Labels, c *model.Columns, exemplars []model.Exemplar, maxRows int) iter.Seq2[[]byte, error] {
	return EncodeJSONLinesInto(nil, ls, c, exemplars, maxRows)
}

// EncodeJSONLinesInto is like EncodeJSONLines, but reuses the memory of *buf, which it grows as needed. A line is valid
// only until the next one is encoded into buf. If buf is nil, each line has its own memory.
func EncodeJSONLinesInto(buf *[]byte, ls labels.Labels, c *model.Columns, exemplars []model.Exemplar, maxRows int) iter.Seq2[[]byte, error] {
	return encodeLines(lineSplitter{metric: ls, cols: *c, exemplars: exemplars, buf: buf}, maxRows)
}

// EncodeDeltaLines is like EncodeJSONLines for a metric that has deltas, and records that in the lines whose samples
// have no temporality.
// hasOthers means that the metric also has other senders.
func EncodeDeltaLines(ls labels.Labels, c *model.Columns, hasOthers bool, maxRows int) iter.Seq2[[]byte, error] {
	s := lineSplitter{metric: ls, cols: *c, temporality: onlyDeltas}
	if hasOthers {
		s.temporality = deltasAndOthers
	}
	return encodeLines(s, maxRows)
}

func encodeLines(s lineSplitter, maxRows int) iter.Seq2[[]byte, error] {
	if maxRows <= 0 || maxRows > maxLineRows {
		maxRows = maxLineRows
	}
	return func(yield func([]byte, error) bool) {
		rest := s
		for len(rest.cols.T)+len(rest.cols.Hist)+len(rest.exemplars) > 0 {
			if line, err := rest.next(maxRows); !yield(line, err) || err != nil {
				return
			}
		}
	}
}

// EncodeSummary returns the line for a downsampled half hour of a series. Other databases read only
// the samples that were kept.
func EncodeSummary(ls labels.Labels, s *model.Summary) ([]byte, error) {
	line := jsonLine{Metric: ls.Map(), Values: s.V, Timestamps: s.T, Downsampled: &jsonSummary{s.Dropped, s.Excess, s.Gauge, s.Before}}
	if s.ST != 0 {
		line.Starts = slices.Repeat([]int64{temporality.Start(s.ST)}, len(s.T))
		line.SampleTemporality = temporalityName(temporality.Of(s.ST))
	}
	b, err := json.Marshal(&line)
	return append(b, '\n'), err
}

// temporalityName returns the value of jsonLine.SampleTemporality.
func temporalityName(kind temporality.Kind) string {
	if kind == temporality.Unrecorded {
		return ""
	}
	return kind.String()
}

// lineSplitter holds the rows of a series that are not encoded yet.
type lineSplitter struct {
	metric      labels.Labels
	cols        model.Columns
	exemplars   []model.Exemplar
	temporality string
	buf         *[]byte // for plain lines; may be nil
}

// nextTemporality returns the temporality of the next sample.
func (s *lineSplitter) nextTemporality() temporality.Kind {
	switch c := &s.cols; {
	case len(c.T) > 0 && len(c.ST) > 0:
		return temporality.Of(c.ST[0])
	case len(c.T) == 0 && len(c.Hist) > 0:
		return temporality.Of(c.Hist[0].ST)
	}
	return temporality.Unrecorded
}

// takeFloats moves up to the given number of floats with a temporality to a line.
func (s *lineSplitter) takeFloats(line *jsonLine, kind temporality.Kind, rows int) {
	c := &s.cols
	n := min(rows, len(c.T))
	if n == 0 {
		return
	}
	if len(c.ST) > 0 {
		if other := slices.IndexFunc(c.ST[:n], func(st int64) bool { return temporality.Of(st) != kind }); other >= 0 {
			n = other
		}
		line.Starts = temporality.AppendStarts(nil, c.ST[:n])
		c.ST = c.ST[n:]
	}
	line.Timestamps, c.T = c.T[:n], c.T[n:]
	line.Values, c.V = c.V[:n], c.V[n:]
}

// next encodes and removes up to the given number of rows. The samples of a line have the same temporality.
func (s *lineSplitter) next(rows int) ([]byte, error) {
	c := &s.cols
	kind := s.nextTemporality()
	line := jsonLine{Timestamps: []int64{}, SampleTemporality: temporalityName(kind)}
	if kind == temporality.Unrecorded {
		line.Temporality = s.temporality
	}
	s.takeFloats(&line, kind, rows)
	rows -= len(line.Timestamps)
	size := 0
	for rows > 0 && size < maxLineBlobs && len(c.Hist) > 0 && temporality.Of(c.Hist[0].ST) == kind {
		b, err := marshalHistogram(&c.Hist[0])
		if err != nil {
			return nil, err
		}
		line.Histograms = append(line.Histograms, b)
		size += len(b)
		c.Hist = c.Hist[1:]
		rows--
	}
	for ; rows > 0 && size < maxLineBlobs && len(s.exemplars) > 0; rows, s.exemplars = rows-1, s.exemplars[1:] {
		e := &s.exemplars[0]
		line.Exemplars = append(line.Exemplars, jsonExemplar{model.KeyLabels(e.Labels).Map(), jsonValue(e.Value), &e.T})
		size += costExemplar + len(e.Labels)
	}
	if line.isPlain() {
		return s.encodePlain(&line), nil
	}

	line.Metric = s.metric.Map()
	b, err := json.Marshal(new(line)) // A copy keeps plain lines off the heap.
	return append(b, '\n'), err
}

func (s *lineSplitter) encodePlain(line *jsonLine) []byte {
	if s.buf == nil {
		return line.appendPlain(nil, s.metric)
	}
	*s.buf = line.appendPlain((*s.buf)[:0], s.metric)
	return *s.buf
}

func marshalHistogram(h *model.HistogramSample) ([]byte, error) {
	var m writev2.Histogram
	if h.H != nil {
		m = writev2.FromIntHistogram(temporality.Start(h.ST), h.T, h.H)
	} else {
		m = writev2.FromFloatHistogram(temporality.Start(h.ST), h.T, h.FH)
	}
	b, err := m.Marshal()
	if err != nil {
		return nil, fmt.Errorf("histogram at %s: %w", model.Moment(h.T), err)
	}
	return b, nil
}
