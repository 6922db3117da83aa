package scrapepage

import (
	"errors"
	"io"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/textparse"

	"github.com/strandline-db/strandline/server/internal/openmetrics"
	"github.com/strandline-db/strandline/server/internal/starttime"
)

// format is the syntax of a response.
type format uint8

const (
	formatNone format = iota
	formatText
	formatOpenMetrics
	formatProtobuf
	formatConverted // only in a Page: text or OpenMetrics whose classic histograms are converted
)

// formatOf returns the format of a response, which can be the job's fallback_scrape_protocol.
func formatOf(contentType, fallback string) (format, error) {
	p, err := textparse.New(nil, contentType, nil, textparse.ParserOptions{FallbackContentType: fallback})
	switch p.(type) {
	case *textparse.PromParser:
		return formatText, nil
	case *textparse.OpenMetricsParser:
		return formatOpenMetrics, nil
	case *textparse.ProtobufParser:
		return formatProtobuf, nil
	}
	return formatNone, err
}

// details are the parts of a sample that only Prometheus' parsers provide.
type details struct {
	h         *histogram.Histogram
	fh        *histogram.FloatHistogram
	exemplars []exemplar.Exemplar
}

func (d *details) isHistogram() bool { return d != nil && (d.h != nil || d.fh != nil) }

// parse processes all entries of a parser, and returns their number, including one whose processing has failed.
func (s *scan) parse(p textparse.Parser) (entries int, _ error) {
	for {
		entry, err := p.Next()
		if errors.Is(err, io.EOF) {
			return entries, nil
		}
		if err != nil {
			return entries, err
		}
		entries++
		switch entry {
		case textparse.EntrySeries, textparse.EntryHistogram:
			if err := s.parseSample(p, entry); err != nil {
				return entries, err
			}
		case textparse.EntryType:
			family, metricType := p.Type()
			s.addComment(comment{entry, string(family), string(metricType)})
		case textparse.EntryHelp:
			family, help := p.Help()
			s.addComment(comment{entry, string(family), string(help)})
		case textparse.EntryUnit:
			family, unit := p.Unit()
			s.addComment(comment{entry, string(family), string(unit)})
		}
	}
}

func (s *scan) addComment(c comment) {
	s.comments = append(s.comments, c)
	if c.kind != textparse.EntryType {
		return
	}

	s.metricType = commonmodel.MetricType(c.text)
	if s.format == formatOpenMetrics {
		s.family = starttime.NewFamily(c.family, s.metricType)
		s.point = metricPoint{}
	}
}

// parseSample processes the current sample of a parser.
func (s *scan) parseSample(parser textparse.Parser, entry textparse.Entry) error {
	var (
		text      []byte
		timestamp *int64
		p         point
		d         details
	)
	if entry == textparse.EntryHistogram {
		text, timestamp, d.h, d.fh = parser.Histogram()
		if !d.isHistogram() {
			return errors.New("the response has a histogram that cannot be decoded")
		}
	} else {
		text, timestamp, p.value = parser.Series()
	}
	if timestamp != nil {
		p.time = *timestamp
		p.hasTime = true
	}
	if s.format == formatProtobuf { // For OpenMetrics, the parser would read ahead, in quadratic time.
		p.start = starttime.FromMilliseconds(parser.StartTimestamp())
	}

	role := s.family.Role(text)
	id := s.hasher.id(text).withRole(role)
	if position := s.page.lines.find(id); position >= 0 {
		return s.addKnownLine(position, role, p, s.withExemplars(parser, &d))
	}

	parser.Labels(&s.labels)
	return s.addNewLine(id, role, s.labels, p, s.withExemplars(parser, &d))
}

// withExemplars adds the exemplars of the current sample to d, oldest first. They are valid until the next call. It returns
// nil if the sample has no details.
func (s *scan) withExemplars(parser textparse.Parser, d *details) *details {
	list := s.parsedExemplars[:0]
	for {
		list = append(list, exemplar.Exemplar{})
		last := len(list) - 1
		if !parser.Exemplar(&list[last]) {
			list = list[:last]
			break
		}
		if s.format != formatProtobuf {
			list[last].Labels = openmetrics.UnescapeExemplar(list[last].Labels)
		}
		if d.isHistogram() && !list[last].HasTs { // it could not be distinguished from a repetition
			list = list[:last]
		}
	}
	s.parsedExemplars = list
	if len(list) == 0 && !d.isHistogram() {
		return nil
	}
	slices.SortFunc(list, exemplar.Compare)
	d.exemplars = list
	return d
}
