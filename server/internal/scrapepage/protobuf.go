package scrapepage

import (
	"encoding/binary"

	"github.com/prometheus/prometheus/model/textparse"
)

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
	if family, ok := decodeSimpleFamily(message); ok {
		err = s.processSimpleFamily(&family)
	} else {
		err = s.parseFamily(delimited)
	}
	if err != nil {
		return err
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
		position, p := s.findMetric(f, metric)
		if position < 0 {
			continue
		}
		if err := s.parseMetrics(f, run); err != nil {
			return err
		}
		if err := s.addKnown(position, p, nil); err != nil {
			return err
		}
		unparsed = rest
	}
	return s.parseMetrics(f, unparsed)
}

// findMetric returns the position of the known series of a metric and its sample, or -1. It builds the text by which Prometheus'
// parser identifies the series. Invalid labels give a text that the parser has never returned, so they are not found.
func (s *scan) findMetric(f *simpleFamily, metric []byte) (position int, p point) {
	p, ok := s.metric.decode(metric, f.valueTag)
	if !ok {
		return -1, p
	}
	s.key = append(s.key[:0], f.name...)
	s.key, ok = s.metric.appendLabels(s.key)
	if !ok {
		return -1, p
	}
	return s.page.lines.find(s.hasher.id(s.key)), p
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
