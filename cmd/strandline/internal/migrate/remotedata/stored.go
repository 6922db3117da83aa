package remotedata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/shard/model"
)

// exampleCandidates is the number of series from which RecentSeries chooses.
const exampleCandidates = 1000

// selfScrapeJob is the job of a Strandline server's own metrics.
const selfScrapeJob = "strandline"

// ExternalLabels returns the labels that the server adds to the series that lack them. The result must not be modified.
func (s *Server) ExternalLabels() map[string]string { return s.external }

// IsStrandline reports whether the server is a Strandline server.
func (s *Server) IsStrandline() bool { return s.strandline }

// RecentSeries returns up to n of the newest selected series as the server stores them, without external labels.
// It prefers the metric up, which identifies the scrape targets. It returns the own metrics of a Strandline server only
// if there are no others, because they can have the same labels on every server.
func (s *Server) RecentSeries(ctx context.Context, n int) ([]labels.Labels, error) {
	if len(s.windows) == 0 {
		return nil, nil
	}
	up := append(slices.Clone(s.o.Match), labels.MustNewMatcher(labels.MatchEqual, nameLabel, "up"))
	preferred := [][]*labels.Matcher{up, s.o.Match}
	if s.strandline {
		notOwn := []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, "job", selfScrapeJob)}
		preferred = [][]*labels.Matcher{slices.Concat(up, notOwn), slices.Concat(s.o.Match, notOwn), up, s.o.Match}
	}
	var all []labels.Labels
	for _, match := range preferred {
		err := s.eachSeries(ctx, match, s.recent(), exampleCandidates, func(ls labels.Labels) {
			if len(all) < exampleCandidates { // Older servers ignore the limit.
				all = append(all, ls)
			}
		})
		if err != nil {
			return nil, err
		}
		if len(all) > 0 {
			break
		}
	}
	chosen := make([]labels.Labels, min(n, len(all)))
	for i := range chosen {
		chosen[i] = all[i*len(all)/len(chosen)]
	}
	return chosen, nil
}

// recent returns the last probeWindows windows, of which at least one has samples. s.windows must not be empty.
func (s *Server) recent() span {
	return span{s.windows[max(0, len(s.windows)-probeWindows)].from, s.windows[len(s.windows)-1].to}
}

// DropExternalLabels makes the parts omit some of the external labels. A series keeps a label that the server has
// stored with it, even if the value is the same. It must be called before a part is read.
func (s *Server) DropExternalLabels(names []string) {
	s.dropped = append(s.dropped, names...)
}

// byOrigin reads the series that store an external label and its value separately from the others. In one response,
// they could not be distinguished from series to which the server has added the label.
func (s *Server) byOrigin(read reader, name string) reader {
	value := s.external[name]
	if value == "" {
		return read
	}
	return func(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
		emitOthers := emit
		isDropped := slices.Contains(s.dropped, name)
		if isDropped {
			emitOthers = withoutLabel(name, value, emit)
		}
		storing := slices.Concat(match, matchersOf(labels.FromStrings(name, value)))
		found := false
		err := s.eachSeries(ctx, storing, span{minT, maxT}, 1, func(ls labels.Labels) { found = found || ls.Has(name) })
		if err != nil && (isDropped || !mayBeTooLarge(err)) {
			return err
		}
		if err != nil { // For a label that is kept, the list is needed only to detect merged series.
			s.mergeErr = err
		}
		if !found {
			return read(ctx, match, minT, maxT, emitOthers)
		}
		others := append(slices.Clone(match), labels.MustNewMatcher(labels.MatchNotEqual, name, value))
		if !isDropped {
			emitOthers, emit = s.detectMerge(emit)
		}
		return readAll([]bool{false, true}, func(isStored bool) error {
			if isStored {
				return read(ctx, storing, minT, maxT, emit)
			}
			return read(ctx, others, minT, maxT, emitOthers)
		})
	}
}

// withoutLabel returns a function that removes a label with a value from the series, and passes them to emit.
func withoutLabel(name, value string, emit func(*model.Batch) error) func(*model.Batch) error {
	var series []model.BatchSeries
	return func(b *model.Batch) error {
		series = append(series[:0], b.Series...)
		for i, x := range series {
			if string(model.KeyValue(x.Key, name)) == value {
				series[i].Key = model.AppendKeyWithout(make([]byte, 0, len(x.Key)), x.Key, name)
			}
		}
		changed := *b
		changed.Series = series
		return emit(&changed)
	}
}

// withExternal adds the external labels that a series lacks, as remote read does.
func (s *Server) withExternal(ls labels.Labels) labels.Labels {
	all := labels.NewBuilder(labels.FromMap(s.external))
	ls.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	return all.Labels()
}

// eachSeries lists series through the series API, which adds no external labels. A limit of 0 means none.
func (s *Server) eachSeries(ctx context.Context, match []*labels.Matcher, within span, limit int, visit func(labels.Labels)) error {
	form := url.Values{"match[]": {selector.Format(match)}, "start": {seconds(within.from)}, "end": {seconds(within.to)}}
	if limit > 0 {
		form.Set("limit", strconv.Itoa(limit))
	}
	return s.get(ctx, "/api/v1/series", form, func(r io.Reader) error { return decodeSeries(r, visit) })
}

// decodeSeries decodes a response of the series API, one series at a time.
func decodeSeries(r io.Reader, visit func(labels.Labels)) error {
	d := json.NewDecoder(r)
	if err := skipToData(d); err != nil {
		return fmt.Errorf("invalid response from /api/v1/series: %w", err)
	}
	for d.More() {
		var series map[string]string
		if err := d.Decode(&series); err != nil {
			return err
		}
		size := 0
		for name, value := range series {
			size += len(name) + len(value)
		}
		if size <= model.MaxLabels { // labels.FromMap panics on very long labels.
			visit(labels.FromMap(series))
		}
	}
	_, err := d.Token() // fails if the response is truncated
	return err
}

// skipToData reads a JSON object up to the first element of its array "data".
func skipToData(d *json.Decoder) error {
	if _, err := d.Token(); err != nil {
		return err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		if key == "data" {
			_, err := d.Token()
			return err
		}
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return err
		}
	}
	return errors.New("it has no data")
}
