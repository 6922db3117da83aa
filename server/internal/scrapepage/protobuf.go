package scrapepage

import (
	"encoding/binary"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/textparse"
)

// maxLookupExpansion limits the size of the texts that are built to find known series, as a multiple of body.workBytes. Each
// bucket of a few bytes repeats the labels of its histogram. Beyond the limit, ingest.ScrapedFamilies checks every metric.
const maxLookupExpansion = 8

// streamFamilies processes a protobuf response one metric family at a time. window has its first bytes.
func (s *scan) streamFamilies(window []byte) error {
	for unread := window; ; {
		if err := s.body.failure(); err != nil {
			return err
		}
		length, prefix := binary.Uvarint(unread)
		switch {
		case prefix > 0 && prefix <= binary.MaxVarintLen32 && length <= uint64(len(unread)-prefix):
			end := prefix + int(length)
			if err := s.processFamily(unread[:end], unread[prefix:end]); err != nil {
				return err
			}
			unread = unread[end:]
		case s.body.err != nil && len(unread) == 0:
			return nil
		case s.body.err != nil || prefix < 0 || prefix > binary.MaxVarintLen32:
			return s.parseFamily(unread) // the parser reports the error
		default:
			if len(unread) == cap(window) { // the declared length is not trusted
				if err := s.growTemporary(int64(cap(window))); err != nil {
					return err
				}
				window = make([]byte, 0, 2*cap(window))
			}
			window = s.body.fill(append(window[:0], unread...))
			unread = window
		}
	}
}

// processFamily processes a message, which is given with and without its length prefix.
func (s *scan) processFamily(delimited, message []byte) error {
	before := len(s.comments)
	var err error
	if family, ok := decodeSimpleFamily(message, &s.page.parserOptions); ok {
		err = s.processSimpleFamily(&family)
	} else {
		err = s.parseFamily(delimited)
	}
	if err != nil {
		return err
	}

	if s.replacesText && s.metricType == commonmodel.MetricTypeGaugeHistogram {
		s.rejected = true
		return errDiffersFromText
	}

	var bytes int64
	for _, c := range s.comments[before:] {
		bytes += commentBytes + int64(len(c.family)+len(c.text))
	}
	return s.growTemporary(bytes)
}

// processSimpleFamily passes only the runs of metrics that are new or unusual to Prometheus' parser.
func (s *scan) processSimpleFamily(f *simpleFamily) error {
	name := string(f.name)
	s.addComment(comment{textparse.EntryHelp, name, string(f.help)})
	if len(f.unit) > 0 {
		s.addComment(comment{textparse.EntryUnit, name, string(f.unit)})
	}
	s.addComment(comment{textparse.EntryType, name, string(f.metricType)})

	unparsed := f.metrics // starts with the current run
	for rest := f.metrics; len(rest) > 0; {
		run := unparsed[:len(unparsed)-len(rest)]
		var metric []byte
		_, metric, rest = nextField(rest)
		if !s.findMetric(f, metric) {
			continue
		}
		if err := s.parseMetrics(f, run); err != nil {
			return err
		}
		if err := s.addMetric(); err != nil {
			return err
		}
		unparsed = rest
	}
	return s.parseMetrics(f, unparsed)
}

// findMetric decodes a metric into s.metric, and reports whether all of its series are known.
func (s *scan) findMetric(f *simpleFamily, metric []byte) (known bool) {
	m := &s.metric
	if !m.decode(metric, f.valueTag) || !s.seriesText.setLabels(m.labels, f.boundLabel) {
		return false
	}

	s.lookupBytes += int64(len(m.samples)) * int64(len(f.name)+len(s.seriesText.labels))
	if s.lookupBytes > maxLookupExpansion*s.body.workBytes() {
		return false
	}

	lines := &s.page.lines
	expected := lines.next
	for i := range m.samples {
		x := &m.samples[i]
		s.key = s.seriesText.appendSeries(s.key[:0], f.name, x)
		x.position = lines.findFrom(expected, s.hasher.id(s.key))
		if x.position < 0 {
			return false
		}
		expected = x.position + 1
	}
	return true
}

// addMetric processes the samples of the metric that findMetric has found.
func (s *scan) addMetric() error {
	m := &s.metric
	p := point{time: m.time, hasTime: m.time != 0, start: m.start}
	for i := range m.samples {
		x := &m.samples[i]
		p.value = x.value

		var d *details
		if x.exemplar != nil {
			d = &details{exemplars: s.exemplarsOf(x)}
		}
		if err := s.addKnown(x.position, p, d); err != nil {
			return err
		}
	}
	return nil
}

// exemplarsOf returns the exemplar of a sample that has one. The result is valid until the next call.
func (s *scan) exemplarsOf(x *metricSample) []exemplar.Exemplar {
	s.exemplarLabels.Reset()
	e, _ := decodeExemplar(x.exemplar, &s.exemplarLabels) // The metricDecoder has checked it.
	s.exemplarLabels.Sort()
	e.Labels = s.exemplarLabels.Labels()

	s.parsedExemplars = append(s.parsedExemplars[:0], e)
	return s.parsedExemplars
}

// parseMetrics passes some consecutive metric fields of a family to Prometheus' parser.
func (s *scan) parseMetrics(f *simpleFamily, metrics []byte) error {
	if len(metrics) == 0 {
		return nil
	}
	s.text = f.appendWith(s.text[:0], metrics)
	if err := s.holdForParser(&s.copiedBytes, int64(len(s.text))); err != nil {
		return err
	}
	before := len(s.comments)
	err := s.parseFamily(s.text)
	clear(s.comments[before:])
	s.comments = s.comments[:before]
	return err
}

// parseFamily passes a message with its length prefix to Prometheus' parser, if that takes limited time and memory.
func (s *scan) parseFamily(delimited []byte) error {
	memory, err := s.families.Check(s.ctx, delimited, s.body.wireSize(), s.body.size, s.body.workBytes())
	if err != nil {
		s.rejected = true
		return err
	}
	if err := s.holdForParser(&s.decodedBytes, memory); err != nil {
		return err
	}
	o := &s.page.parserOptions
	_, err = s.parse(textparse.NewProtobufParser(delimited, o.IgnoreNativeHistograms, o.KeepClassicOnClassicAndNativeHistograms,
		o.ConvertClassicHistogramsToNHCB, o.EnableTypeAndUnitLabels, s.symbols))
	return err
}

// holdForParser accounts for memory that is needed for only one message at a time. held is the maximum so far.
func (s *scan) holdForParser(held *int64, bytes int64) error {
	if bytes <= *held {
		return nil
	}
	added := bytes - *held
	*held = bytes
	return s.growTemporary(added)
}
