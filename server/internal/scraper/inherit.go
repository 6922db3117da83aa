package scraper

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// inheritWindow is the maximum age of a scrape whose series are inherited. Queries ignore older
	// samples with the default lookback.
	inheritWindow = 5 * time.Minute
	// inheritTimeout limits how long the search for those series delays the sample up 0.
	inheritTimeout = 5 * time.Second
)

// The series of a target that another node or a crashed process has scraped are found in the storage. They are those with the
// target's labels whose last sample has the same timestamp as the last sample of up.

// inheritedSeries returns the series keys of a target's last stored scrape before now, if that scrape succeeded. The target
// may have lost series or failed since. overridden is targetState.overridden.
func (t *term) inheritedSeries(target labels.Labels, overridden []string, now int64) ([][]byte, error) {
	last, up, err := lastScrape(t.ctx, t.scraper.o.Storage, target, now-inheritWindow.Milliseconds(), now)
	if err != nil || up != 1 {
		return nil, err
	}
	return t.seriesOfScrape(target, overridden, last, now)
}

// seriesOfScrape returns the keys of the series that have no sample between a target's scrape at the time last and now.
func (t *term) seriesOfScrape(target labels.Labels, overridden []string, last, now int64) (found [][]byte, _ error) {
	o := &t.scraper.o
	ctx, cancel := context.WithTimeout(t.ctx, inheritTimeout)
	defer cancel()
	matchers := slices.DeleteFunc(matchersOf(target), func(m *labels.Matcher) bool { return slices.Contains(overridden, m.Name) })
	up, ambiguous := upSeries(target), false
	err := lastSamples(ctx, o.Storage, matchers, last, now, func(ls labels.Labels, at int64, v float64) {
		if at != last || value.IsStaleNaN(v) {
			return
		}
		// A target with additional labels was scraped in the same millisecond.
		ambiguous = ambiguous || ls.Get(commonmodel.MetricNameLabel) == "up" && !labels.Equal(ls, up)
		if key := model.AppendKey(nil, ls); bytes.Equal(o.StoredKey(key), key) { // otherwise, the marker would go to another series
			found = append(found, key)
		}
	})
	if err != nil || ambiguous {
		return nil, err
	}
	return found, nil
}

// withoutRelabeled removes the inherited series that a scrape continues under another key, because the write path changes its
// labels. They would seem to have disappeared, and their stale markers would overwrite the samples of the scrape.
func withoutRelabeled(inherited [][]byte, r *scrapepage.Result, storedKey func([]byte) []byte) [][]byte {
	if len(inherited) == 0 {
		return nil
	}
	continued := map[string]bool{}
	for key := range r.Keys() {
		if stored := storedKey(key); !bytes.Equal(stored, key) {
			continued[string(stored)] = true
		}
	}
	return slices.DeleteFunc(inherited, func(key []byte) bool { return continued[string(key)] })
}

// overriddenLabels returns the names of the target labels that some series of a scrape lack, except for job and instance.
// With honor_labels, series can override them, as cAdvisor does with namespace.
func overriddenLabels(target *scrapeloop.Target, r *scrapepage.Result) (names []string) {
	target.LabelsRange(func(l labels.Label) {
		if l.Name == commonmodel.JobLabel || l.Name == commonmodel.InstanceLabel {
			return
		}
		for key := range r.Keys() {
			if string(model.KeyValue(key, l.Name)) != l.Value {
				names = append(names, l.Name)
				return
			}
		}
	})
	return names
}

// lastScrape returns the time of a target's last stored scrape in a time range, or 0, and its value of up.
func lastScrape(ctx context.Context, q storage.Queryable, target labels.Labels, from, to int64) (last int64, up float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, inheritTimeout)
	defer cancel()
	series := upSeries(target)
	err = lastSamples(ctx, q, matchersOf(series), from, to, func(ls labels.Labels, t int64, v float64) {
		if labels.Equal(ls, series) {
			last = t
			up = v
		}
	})
	return last, up, err
}

func upSeries(target labels.Labels) labels.Labels {
	return labels.NewBuilder(target).Set(commonmodel.MetricNameLabel, "up").Labels()
}

func matchersOf(ls labels.Labels) (matchers []*labels.Matcher) {
	ls.Range(func(l labels.Label) {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value)) // only a regular expression can fail
	})
	return matchers
}

// removeFalseMarkers removes those stale markers of a removed target that the storage contradicts. last is the time of
// the target's last scrape, due is that of the markers, and saved is targetState.saved.
func (t *term) removeFalseMarkers(target *scrapeloop.Target, b *model.Batch, last, due int64, saved bool) error {
	o := &t.scraper.o
	var stored int64 // time of the last stored scrape
	targetLabels := target.Labels(labels.NewBuilder(labels.EmptyLabels()))
	upKey := o.StoredKey(model.AppendKey(nil, upSeries(targetLabels)))
	if upKey != nil {
		var err error
		stored, _, err = lastScrape(t.ctx, o.Storage, model.KeyLabels(upKey), last-inheritWindow.Milliseconds(), o.Now().UnixMilli())
		if err != nil {
			return err
		}
	}
	switch {
	case stored > last: // Another node or process has scraped the target since, and writes the markers.
		b.Series = nil
	case stored == 0 && saved && upKey != nil: // The file belongs to other data, or the series were deleted.
		b.Series = nil
	default:
		t.removeContinued(b, targetLabels, last, due)
	}
	return nil
}

// removeContinued removes the stale markers of series that another target has continued, which honor_labels and
// relabeling make possible. If a query fails, it removes the markers in question, because a missing marker does less harm.
func (t *term) removeContinued(b *model.Batch, target labels.Labels, last, due int64) {
	o := &t.scraper.o
	ctx, cancel := context.WithTimeout(t.ctx, inheritTimeout)
	defer cancel()
	queried, continued := map[string]error{}, map[string]bool{}
	b.Series = slices.DeleteFunc(b.Series, func(s model.BatchSeries) bool {
		key := o.StoredKey(s.Key)
		if key == nil {
			return true
		}
		selector := sharedLabels(target, key)
		from := due // the target's own timestamps can be later than the start of its last scrape
		if !selector.Has(commonmodel.InstanceLabel) {
			selector = labels.FromStrings(commonmodel.MetricNameLabel, string(model.KeyValue(key, commonmodel.MetricNameLabel)))
			from = last + 1
		}
		id := selector.String()
		if _, ok := queried[id]; !ok {
			queried[id] = lastSamples(ctx, o.Storage, matchersOf(selector), from, o.Now().UnixMilli(), func(ls labels.Labels, _ int64, _ float64) {
				continued[string(model.AppendKey(nil, ls))] = true
			})
		}
		return queried[id] != nil || continued[string(key)]
	})
}

// sharedLabels returns the labels of a target that a series has too.
func sharedLabels(target labels.Labels, key []byte) labels.Labels {
	shared := labels.NewBuilder(target)
	target.Range(func(l labels.Label) {
		if string(model.KeyValue(key, l.Name)) != l.Value {
			shared.Del(l.Name)
		}
	})
	return shared.Labels()
}

// lastSamples calls f with the last sample of each matching series in a time range. The value of a
// histogram is its sum.
func lastSamples(ctx context.Context, q storage.Queryable, matchers []*labels.Matcher, from, to int64, f func(labels.Labels, int64, float64)) (err error) {
	querier, err := q.Querier(from, to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, querier.Close()) }()
	set := querier.Select(ctx, false, nil, matchers...)
	var it chunkenc.Iterator
	for set.Next() {
		it = set.At().Iterator(it)
		t, v := from-1, 0.0
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			if t = it.AtT(); kind == chunkenc.ValFloat {
				_, v = it.At()
			} else {
				_, h := it.AtFloatHistogram(nil)
				v = h.Sum
			}
		}
		if it.Err() != nil {
			return it.Err()
		}
		if t >= from {
			f(set.At().Labels(), t, v)
		}
	}
	return set.Err()
}
