package standby

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

// A former primary scrapes and evaluates rules until it learns of the promotion. Stored samples have no origin, so the
// primary recognizes these results by its own targets and rule groups. See DESIGN.md.

const (
	// workMaxAge is how long a list of the targets and rules is used.
	workMaxAge = 10 * time.Second
	// scrapeSearch is how far around a sample of the former primary the scrapes of this side are searched.
	scrapeSearch = 5 * time.Minute
)

// The names of the series that describe scrapes and alerts.
const (
	upMetric       = "up"
	alertsMetric   = "ALERTS"
	forStateMetric = "ALERTS_FOR_STATE"
	noDataMetric   = "ALERTS_NO_DATA"
)

// alertStateLabel is the label that distinguishes pending from firing alerts.
const alertStateLabel = "alertstate"

// reportNames returns the names of the series that describe a scrape.
func reportNames() []string {
	return []string{
		upMetric, "scrape_duration_seconds", "scrape_samples_scraped", "scrape_samples_post_metric_relabeling",
		"scrape_series_added", "scrape_timeout_seconds", "scrape_sample_limit", "scrape_body_size_bytes",
	}
}

// work lists the targets and the rules of this side. It is immutable.
type work struct {
	listed  time.Time
	targets map[targetID][]labels.Labels
	rules   map[ruleID][]rule
}

type rule struct {
	*rules.Spec
	group *rules.GroupSpec
}

// adds reports whether the rule can add a label to its results.
func (r rule) adds(l labels.Label) bool {
	value := r.Labels.Get(l.Name)
	if r.Alerting && (l.Name == labels.AlertName || l.Name == alertStateLabel || strings.Contains(value, "{{")) {
		return true
	}
	return l.Name == commonmodel.MetricNameLabel || value == l.Value
}

type targetID struct{ job, instance string }

func targetIDOf(ls labels.Labels) targetID { return targetID{ls.Get("job"), ls.Get("instance")} }

type ruleID struct {
	name    string
	isAlert bool
}

func ruleIDOf(result labels.Labels) ruleID {
	name := result.Get(commonmodel.MetricNameLabel)
	if name == alertsMetric || name == forStateMetric || name == noDataMetric {
		return ruleID{name: result.Get(labels.AlertName), isAlert: true}
	}
	return ruleID{name: name}
}

// currentWork returns a recent list.
func (s *Service) currentWork(ctx context.Context) (*work, error) {
	if w := s.work.Load(); w != nil && time.Since(w.listed) < workMaxAge {
		return w, nil
	}
	targets, err := s.o.Targets(ctx)
	if err != nil {
		return nil, unavailableError(fmt.Sprintf("failed to list the targets of the primary; retry later: %v", err))
	}
	w := &work{listed: time.Now(), targets: map[targetID][]labels.Labels{}, rules: map[ruleID][]rule{}}
	for _, target := range targets {
		id := targetIDOf(target)
		w.targets[id] = append(w.targets[id], target)
	}
	for _, g := range s.o.RuleGroups() {
		for _, spec := range g.Rules {
			id := ruleID{name: spec.Name, isAlert: spec.Alerting}
			w.rules[id] = append(w.rules[id], rule{Spec: &spec, group: &g})
		}
	}
	s.work.Store(w)
	return w, nil
}

// targetOf returns the target with the most labels of which a series has all.
func (w *work) targetOf(series labels.Labels) (target labels.Labels, found bool) {
	for _, candidate := range w.targets[targetIDOf(series)] {
		hasAll := true
		candidate.Range(func(l labels.Label) { hasAll = hasAll && series.Get(l.Name) == l.Value })
		if hasAll && candidate.Len() > target.Len() {
			target = candidate
			found = true
		}
	}
	return target, found
}

// isReport reports whether a series describes the scrapes of one of the targets, and has no other labels.
func (w *work) isReport(series labels.Labels) bool {
	target, found := w.targetOf(series)
	return found && series.Len() == target.Len()+1 && slices.Contains(reportNames(), series.Get(commonmodel.MetricNameLabel))
}

// groupsOf returns the groups with a rule that gives its result about one of the targets exactly the labels of a series.
// Any other series with the name of a rule can come from a sender, or be computed from samples that this side lacked.
func (w *work) groupsOf(series labels.Labels) (groups []*rules.GroupSpec) {
	target, found := w.targetOf(series)
	if !found {
		return nil
	}
	for _, r := range w.rules[ruleIDOf(series)] {
		isResult := true
		series.Range(func(l labels.Label) { isResult = isResult && (target.Has(l.Name) || r.adds(l)) })
		if isResult {
			groups = append(groups, r.group)
		}
	}
	return groups
}

// isEvaluationTime reports whether one of the groups writes results with a timestamp.
func isEvaluationTime(groups []*rules.GroupSpec, t int64) bool {
	return slices.ContainsFunc(groups, func(g *rules.GroupSpec) bool {
		latest := time.UnixMilli(t + 1).Add(g.Offset - time.Nanosecond)
		return rules.Slot(g.File, g.Name, g.Interval, latest).Add(-g.Offset).UnixMilli() == t
	})
}

// withoutLateResults returns a batch of the former primary without its scrape and rule results from after the promotion
// that are about the targets of this side. The series keep their positions.
func (s *Service) withoutLateResults(ctx context.Context, v *view, b *model.Batch) (*model.Batch, error) {
	isLate := func(t int64) bool { return t >= v.PromotedAt }
	late := map[string]bool{} // by key
	for _, entry := range b.Series {
		if v.PromotedAt != 0 && hasTimestamp(b, entry, isLate) && model.CheckKey(entry.Key) == nil { // The storage rejects an invalid key.
			late[string(entry.Key)] = true
		}
	}
	if len(late) == 0 {
		return b, nil
	}
	w, err := s.currentWork(ctx)
	if err != nil {
		return nil, err
	}
	scraped, err := s.scrapedSeries(ctx, w, slices.Collect(maps.Keys(late)), searchRange(b, v.PromotedAt))
	if err != nil {
		return nil, err
	}
	out := &model.Batch{Metadata: b.Metadata}
	var newestOmitted int64
	for _, entry := range b.Series {
		isScraped := scraped[string(entry.Key)]
		var groups []*rules.GroupSpec
		if late[string(entry.Key)] {
			groups = w.groupsOf(model.KeyLabels(entry.Key))
		}
		copySeries(out, b, entry, func(t int64) bool {
			isOmitted := isLate(t) && (isScraped || isEvaluationTime(groups, t))
			if isOmitted {
				newestOmitted = max(newestOmitted, t)
			}
			return !isOmitted
		})
	}
	return out, s.noteOmittedResults(ctx, newestOmitted)
}

// searchRange returns the times from a promotion that are within scrapeSearch of the samples of a batch.
func searchRange(b *model.Batch, promotedAt int64) model.TimeRange {
	r := model.TimeRange{MinT: math.MaxInt64, MaxT: promotedAt}
	for _, x := range appendSamples(nil, b.T, b.V, b.Hist) {
		r.MinT = min(r.MinT, max(x.t, promotedAt))
		r.MaxT = max(r.MaxT, x.t)
	}
	margin := scrapeSearch.Milliseconds()
	return model.TimeRange{MinT: max(r.MinT-margin, promotedAt), MaxT: min(r.MaxT, math.MaxInt64-margin) + margin}
}

// scrapedSeries returns those of some keys whose series this side scrapes. A sender can scrape the same target and add
// labels, so the labels prove that only for the series that describe a scrape. All samples of any other series in a time
// range must have the timestamps of the target's up series.
func (s *Service) scrapedSeries(ctx context.Context, w *work, keys []string, within model.TimeRange) (map[string]bool, error) {
	scraped := map[string]bool{}
	upKeys := map[string]string{} // by the key of a series that needs the proof
	for _, key := range keys {
		series := model.LabelsOf(key)
		target, found := w.targetOf(series)
		switch {
		case !found:
		case w.isReport(series):
			scraped[key] = true
		default:
			upKeys[key] = string(model.AppendKey(nil, labels.NewBuilder(target).Set(commonmodel.MetricNameLabel, upMetric).Labels()))
		}
	}
	inRange := func([]string) model.TimeRange { return within }
	scrapes := map[string][]sample{}
	err := s.readSeries(ctx, slices.Compact(slices.Sorted(maps.Values(upKeys))), inRange, func(key string, stored []sample) { scrapes[key] = stored })
	if err != nil {
		return nil, err
	}
	err = s.readSeries(ctx, slices.Sorted(maps.Keys(upKeys)), inRange, func(key string, stored []sample) {
		scraped[key] = len(stored) > 0 && !slices.ContainsFunc(stored, func(x sample) bool {
			_, isScrape := searchSamples(scrapes[upKeys[key]], x.t)
			return !isScrape
		})
	})
	return scraped, err
}
