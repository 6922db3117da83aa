package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	searchResults  = 100  // of an answer, and of a line of it, where the request does not say
	maxSearchBatch = 1000 // results of a line
	maxSearchTerms = 32
	maxSearchTerm  = 1024      // bytes; fuzzy matching takes time proportional to this for every value
	searchSpan     = time.Hour // before now, where the request names no start
)

// search is what the paths below search/ have in common.
type search struct {
	sets       [][]*labels.Matcher
	start, end time.Time
	terms      searchTerms
	order      searchOrder
	limit      int // results of the answer
	batch      int // results of a line
	scored     bool
}

// searchFor reads the parameters of a search.
func (a *API) searchFor(f *form, what string) (s search, err error) {
	now := a.opts.Clock.Now()
	if s.start, err = routing.TimeOr(f.Get("start"), "start", now.Add(-searchSpan)); err != nil {
		return s, badData(err)
	}
	if s.end, err = routing.TimeOr(f.Get("end"), "end", now); err != nil {
		return s, badData(err)
	}
	if s.end.Before(s.start) {
		return s, badData(errors.New("end timestamp must not be before start timestamp"))
	}
	if s.sets, err = f.matchers(a.q.Parser()); err != nil {
		return s, badData(err)
	}
	a.usedNames(s.sets)
	if s.terms, err = searchTermsOf(f); err != nil {
		return s, badData(err)
	}
	if s.scored, err = boolOr(f, "include_score", false); err != nil {
		return s, badData(err)
	}
	if s.order, err = searchOrderOf(f, what); err != nil {
		return s, badData(err)
	}
	if s.limit, err = positiveOr(f, "limit", searchResults); err != nil {
		return s, badData(err)
	}
	if s.batch, err = positiveOr(f, "batch_size", searchResults); err != nil {
		return s, badData(err)
	}
	s.batch = min(s.batch, s.limit, maxSearchBatch)
	return s, nil
}

func searchOrderOf(f *form, what string) (searchOrder, error) {
	by, dir := f.Get("sort_by"), f.Get("sort_dir")
	switch {
	case dir != "" && by == "":
		return 0, errors.New("sort_dir is only valid when sort_by is set")
	case dir != "" && by == "score":
		return 0, errors.New("sort_dir is not supported for sort_by=score")
	case dir != "" && dir != "asc" && dir != "dsc":
		return 0, fmt.Errorf("invalid sort_dir %q: must be \"asc\" or \"dsc\"", dir)
	case by == "score" && len(f.All("search[]")) == 0:
		return 0, errors.New("sort_by=score requires search[] to be set")
	case by == "score":
		return bestFirst, nil
	case by != "" && by != "alpha":
		return 0, fmt.Errorf("invalid sort_by %q for %s: must be \"alpha\" or \"score\"", by, what)
	case dir == "dsc":
		return descending, nil
	}
	return ascending, nil
}

func boolOr(f *form, name string, def bool) (bool, error) {
	s := f.Get(name)
	if s == "" {
		return def, nil
	}
	v, err := strconv.ParseBool(s)
	if err != nil {
		return false, fmt.Errorf("invalid %s %q: must be boolean", name, s)
	}
	return v, nil
}

func positiveOr(f *form, name string, def int) (int, error) {
	s := f.Get(name)
	if s == "" {
		return def, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n <= 0 {
		return 0, fmt.Errorf("invalid %s %q: must be a positive integer", name, s)
	}
	return n, nil
}

// find returns the matching names or values in the requested order, and whether there are more than the limit.
func (s *search) find(ctx context.Context, each func(context.Context, *model.SelectRequest) ([]string, error)) (_ []searchMatch, more bool, _ error) {
	all, err := unionOf(ctx, s.sets, func(ctx context.Context, ms []*labels.Matcher) ([]string, error) {
		return each(ctx, &model.SelectRequest{MinT: millis(s.start), MaxT: millis(s.end), Matchers: ms})
	})
	if err != nil {
		return nil, false, err
	}

	return s.terms.rank(ctx, all, s.order, s.limit)
}

// found is one result as it is answered.
type found struct {
	Name  string   `json:"name,omitempty"`
	Value string   `json:"value,omitempty"`
	Score *float64 `json:"score,omitempty"`
	Type  string   `json:"type,omitempty"`
	Help  string   `json:"help,omitempty"`
	Unit  string   `json:"unit,omitempty"`
}

// answer writes results as lines of JSON: batches, then whether that was all.
func (s *search) answer(list []searchMatch, more bool, show func(string) found) *answer {
	ans := &answer{kind: "application/x-ndjson; charset=utf-8"}
	ans.data = func(e *encoder) error {
		warnings := ans.warnings
		for first := true; first || len(list) > 0; first = false {
			n := min(s.batch, len(list))
			batch := make([]found, n)
			for i, r := range list[:n] {
				batch[i] = show(r.value)
				if s.scored {
					batch[i].Score = &list[i].score
				}
			}
			list = list[n:]
			if err := e.line(struct {
				Results  []found  `json:"results"`
				Warnings []string `json:"warnings,omitempty"`
			}{batch, warnings}); err != nil {
				return err
			}
			warnings = nil
		}
		return e.line(struct {
			Status  string `json:"status"`
			HasMore bool   `json:"has_more"`
		}{"success", more})
	}
	return ans
}

// line writes v and ends the line.
func (e *encoder) line(v any) error {
	if err := e.reflect(v); err != nil {
		return err
	}
	e.raw("\n")
	return e.check()
}

func (a *API) searchMetricNames(ctx context.Context, f *form) (*answer, error) {
	s, err := a.searchFor(f, "metric_names")
	if err != nil {
		return nil, err
	}
	described, err := boolOr(f, "include_metadata", false)
	if err != nil {
		return nil, badData(err)
	}
	list, more, err := s.find(ctx, func(ctx context.Context, req *model.SelectRequest) ([]string, error) {
		return a.r.LabelValues(ctx, commonmodel.MetricNameLabel, req)
	})
	if err != nil {
		return nil, err
	}
	var known families
	if described && len(list) > 0 {
		all, err := a.r.Metadata(ctx, "")
		if err != nil {
			return nil, err
		}
		known = familiesOf(all)
	}
	return s.answer(list, more, func(name string) found {
		m := known.of(name)
		return found{Name: name, Type: m.Type, Help: m.Help, Unit: m.Unit}
	}), nil
}

func (a *API) searchLabelNames(ctx context.Context, f *form) (*answer, error) {
	s, err := a.searchFor(f, "label_names")
	if err != nil {
		return nil, err
	}
	list, more, err := s.find(ctx, a.r.LabelNames)
	if err != nil {
		return nil, err
	}
	return s.answer(list, more, func(name string) found { return found{Name: name} }), nil
}

func (a *API) searchLabelValues(ctx context.Context, f *form) (*answer, error) {
	s, err := a.searchFor(f, "label_values")
	if err != nil {
		return nil, err
	}
	label := f.Get("label")
	if label == "" {
		return nil, badData(errors.New(`missing required parameter "label"`))
	}
	list, more, err := s.find(ctx, func(ctx context.Context, req *model.SelectRequest) ([]string, error) {
		return a.r.LabelValues(ctx, label, req)
	})
	if err != nil {
		return nil, err
	}
	return s.answer(list, more, func(value string) found { return found{Value: value} }), nil
}

// families are what is known of metrics, by the name that their HELP and TYPE have.
type families map[string][]model.Metadata

func familiesOf(all []model.Metadata) families {
	out := families{}
	for _, m := range all {
		out[m.Metric] = append(out[m.Metric], m)
	}
	return out
}

// of returns what describes the series of a name: a histogram's end in _bucket, for one, which
// is not in the name of its family.
func (f families) of(name string) model.Metadata {
	if list := f[name]; len(list) > 0 {
		return list[0]
	}
	i := strings.LastIndexByte(name, '_')
	if i < 0 {
		return model.Metadata{}
	}
	family, suffix := name[:i], name[i:]
	if (suffix == "_total" || suffix == "_info") && strings.HasSuffix(family, suffix) {
		return model.Metadata{} // the family has the suffix in its own name
	}
	for _, m := range f[family] {
		if slices.Contains(suffixes[commonmodel.MetricType(m.Type)], suffix) {
			return m
		}
	}
	return model.Metadata{}
}
