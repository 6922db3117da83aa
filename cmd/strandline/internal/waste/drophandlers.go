package waste

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxDropName is the maximum size in bytes of the metric and of the label of a drop.
	maxDropName = 1024
	// previewSpan is the age of the oldest series that the preview of a drop counts.
	previewSpan = 2 * time.Hour
	// previewBatch is the number of metrics whose series the preview holds in memory together.
	previewBatch = 16
	// stringBytes is the memory of a string in a growing slice, without its text.
	stringBytes = 24
)

// dropOf returns the drop that a request specifies.
func (s *Service) dropOf(params api.Params) (Drop, error) {
	d := Drop{DropTarget: DropTarget{Metric: params.Get("metric"), Label: params.Get("label")}, Created: s.o.Clock.Now().UTC().Truncate(time.Millisecond), By: auth.Of(params.Request).Name}
	var err error
	switch {
	case d.Metric == "" && d.Label == "" || len(params.All("metric")) > 1 || len(params.All("label")) > 1:
		err = errors.New("specify one metric, one label, or one of each")
	case len(params.All("metric")) == 1 && d.Metric == "" || len(params.All("label")) == 1 && d.Label == "": // It would drop more than intended.
		err = errors.New("the parameters metric and label must not be empty; omit the one that does not apply")
	case max(len(d.Metric), len(d.Label)) > maxDropName || !utf8.ValidString(d.Metric) || !utf8.ValidString(d.Label):
		err = fmt.Errorf("the metric and the label must be valid UTF-8 of at most %d bytes", maxDropName)
	case strings.ContainsAny(d.Metric, "{}*|"):
		err = errors.New("metric must be one metric name, not a selector or a pattern; use write-relabel-configs for those")
	case d.Label == commonmodel.MetricNameLabel:
		err = errors.New("the label __name__ cannot be dropped; drop the metric instead")
	case d.Exempts(d.Metric):
		err = fmt.Errorf("%s and its labels cannot be dropped, because they hold the state of alerts", d.Metric)
	default:
		return d, nil
	}
	return d, api.BadData(err)
}

func (s *Service) listDrops(context.Context, api.Params) (any, error) {
	return append([]Drop{}, s.Drops()...), nil
}

func (s *Service) serveAddDrop(ctx context.Context, params api.Params) (any, error) {
	d, err := s.dropOf(params)
	if err != nil {
		return nil, err
	} else if err := s.CheckDrop(d); err != nil {
		return nil, api.BadData(err)
	}
	if err := s.AddDrop(ctx, d); err != nil {
		return nil, err
	}
	references, _ := s.References(ctx) // Its warnings concern only dashboards.
	return api.Result{Data: d.DropTarget, Warnings: dropWarnings(d, references)}, nil
}

// dropWarnings reports the rules and subscriptions that name the metric of d, or its label if d applies to all metrics.
// Unlike the preview, it reads no series, because a drop must work while the server is overloaded.
func dropWarnings(d Drop, references []Reference) []string {
	var names []string
	for _, r := range references {
		affected := slices.Contains(r.Reads, query.UsageKey{Metric: d.Metric})
		if d.Metric == "" {
			affected = r.mentions(d.Label)
		}
		if affected && r.Kind != "dashboard" {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the drop can change the results of rules or alert subscriptions that use %q, such as %.100q (%d in total); "+
		"check that they still work, or undo the drop by repeating this request with the method DELETE",
		cmp.Or(d.Metric, d.Label), slices.Min(names), len(names))}
}

func (s *Service) serveRemoveDrop(ctx context.Context, params api.Params) (any, error) {
	d, err := s.dropOf(params)
	if err != nil {
		return nil, err
	}
	return d.DropTarget, s.RemoveDrop(ctx, d)
}

// dropPreview is the effect of a drop, in addition to the existing ones.
type dropPreview struct {
	Metrics int  `json:"metrics"` // that are affected
	Cost    Cost `json:"cost"`    // of these metrics now
	// LastRead is the last time that a query or rule read any of them. Since is the start of the records.
	LastRead time.Time `json:"lastRead,omitzero"`
	Since    time.Time `json:"since"`
	// References read any of these metrics.
	References []dropReference `json:"references"`
	Label      *labelPreview   `json:"label,omitempty"` // only for a label
	// Checks compare the results of the queries of References with and without the drop. Changes are first.
	Checks []dropCheck `json:"checks"`
	// RaisesFeatureLevel is always false. It is a documented field of the response.
	RaisesFeatureLevel bool `json:"raisesFeatureLevel"`
}

type dropReference struct {
	Reference
	UsesLabel bool `json:"usesLabel"`
}

// labelPreview counts the series of the last two hours.
type labelPreview struct {
	Series int `json:"series"` // that have the label
	// Colliding series would get the same labels as another series, and become MergedInto series.
	Colliding  int      `json:"colliding"`
	MergedInto int      `json:"mergedInto"`
	Example    []string `json:"example"` // two series that collide, or none
}

func (s *Service) previewDrop(ctx context.Context, params api.Params) (any, error) {
	d, err := s.dropOf(params)
	if err != nil {
		return nil, err
	}
	if err := s.CheckDrop(d); err != nil {
		return nil, api.BadData(err)
	}
	ctx = context.WithValue(ctx, auth.IdentityKey{}, auth.Of(params.Request)) // for the scopes of the teams' dashboards
	var ms []*labels.Matcher
	if d.Metric != "" {
		ms = append(ms, labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, d.Metric))
	}
	if d.Label != "" {
		ms = append(ms, labels.MustNewMatcher(labels.MatchNotEqual, d.Label, ""))
	}
	names, err := s.metricNames(ctx, ms)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(slices.Clone(names), d.Exempts)
	p := &dropPreview{Metrics: len(names), References: []dropReference{}}
	costs, warnings, err := s.costsOf(ctx, names, time.Time{}, func(r *Reference) {
		if len(names) > 0 { // A dashboard that offers all metrics is found even without any.
			p.References = append(p.References, dropReference{*r, d.Label != "" && r.mentions(d.Label)})
		}
	})
	if err != nil {
		return nil, err
	}
	p.Cost = costs.Total
	p.Since = costs.Since
	for _, m := range costs.Metrics {
		p.LastRead = laterUTC(p.LastRead, m.last)
	}
	existing := s.dropsInEffect()
	delete(existing, d.DropTarget)
	if p.Checks, err = s.checkDrop(ctx, d, existing, names, p.References); err != nil {
		return nil, err
	}
	if d.Label != "" {
		p.Label = &labelPreview{Example: []string{}}
		for some := range slices.Chunk(names, previewBatch) {
			if err := s.previewLabel(ctx, p.Label, d, existing, some); err != nil {
				return nil, err
			}
		}
	}
	return api.Result{Data: p, Warnings: warnings}, nil
}

var word = regexp.MustCompile(`[\pL\pN_:]+`)

// wordsOf returns the sorted, distinct words of a text, for Reference.Words.
func wordsOf(text string) []string {
	set := map[string]bool{}
	for _, w := range word.FindAllString(text, -1) {
		set[strings.Clone(strings.Trim(w, ":"))] = true
	}
	return slices.Sorted(maps.Keys(set))
}

// mentions reports whether r has all words of a label name, such as k8s.pod.
func (r *Reference) mentions(label string) bool {
	return !slices.ContainsFunc(wordsOf(label), func(w string) bool {
		_, ok := slices.BinarySearch(r.Words, w)
		return !ok
	})
}

// previewLabel adds the recent series of the metrics to p, with those that would collide without the label of d.
func (s *Service) previewLabel(ctx context.Context, p *labelPreview, d Drop, existing ingest.Drops, names []string) error {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	var reqs []*model.SelectRequest
	for _, name := range names {
		reqs = append(reqs, &model.SelectRequest{MinT: d.Created.Add(-previewSpan).UnixMilli(), MaxT: s.o.Clock.Now().UnixMilli(),
			Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, name)}})
	}
	type output struct {
		first  string // the value of the label in the first input
		inputs int
	}
	seen, outputs, drop, memory := map[uint64]bool{}, map[uint64]output{}, ingest.Drops{d.DropTarget: true}, budget.Meter{Read: read}
	return eachSeries(ctx, s.o.QueryReader, reqs, func(_ model.Series, ls labels.Labels) error {
		ls = existing.Apply(ls)
		if ls.IsEmpty() || seen[ls.Hash()] {
			return nil
		}
		seen[ls.Hash()] = true
		if ls.Has(d.Label) {
			p.Series++
		}
		hash, size := drop.Apply(ls).Hash(), stringBytes
		out := outputs[hash]
		out.inputs++
		switch out.inputs {
		case 1:
			out.first = strings.Clone(ls.Get(d.Label))
			size += 3*stringBytes + len(out.first)
		case 2:
			p.Colliding += 2
			p.MergedInto++
			if len(p.Example) == 0 {
				p.Example = []string{labels.NewBuilder(ls).Set(d.Label, out.first).Labels().String(), ls.String()}
			}
		default:
			p.Colliding++
		}
		outputs[hash] = out
		return memory.Add(size)
	})
}
