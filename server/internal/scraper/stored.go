package scraper

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// inheritWindow is the maximum age of a scrape whose series are inherited. Queries ignore older
	// samples with the default lookback.
	inheritWindow = 5 * time.Minute
	// inheritTimeout limits each search in the storage.
	inheritTimeout = 5 * time.Second
	// maxSearches is the number of scrapes that can search the storage concurrently, so that a takeover leaves memory for queries.
	maxSearches = 16
)

// unmarkedSeries returns the keys of the stored series of a target that have had neither a sample nor a stale marker since
// some of its scrapes. The series of a scrape are recognized by its timestamp, or else by the footprint.
func (t *term) unmarkedSeries(s *seriesSearch) ([][]byte, error) {
	f := s.footprint
	s.up = upSeries(f.Labels)
	o := &t.scraper.o
	ctx, cancel := context.WithTimeout(t.ctx, inheritTimeout)
	defer cancel()
	from, to := slices.Min(s.scrapes), o.Node.Now().Add(inheritWindow).UnixMilli() // a target's own timestamps can be ahead
	for _, metric := range f.Detached {
		if err := lastSamples(ctx, o.Storage, f.detachedMatchers(metric), from, to, s.addDetached); err != nil {
			return nil, err
		}
	}
	if len(f.Timestamped) > 0 {
		from -= inheritWindow.Milliseconds()
	}
	if err := lastSamples(ctx, o.Storage, f.attachedMatchers(), from, to, s.addAttached); err != nil {
		return nil, err
	}
	return s.result(), nil
}

// seriesSearch has the arguments and the state of unmarkedSeries. Its methods receive the last sample of each series.
type seriesSearch struct {
	footprint *footprint
	scrapes   []int64       // their times
	before    int64         // the time of the stale markers that the series may get
	renamedUp labels.Labels // the target's series up, if relabeling has changed it; optional

	up          labels.Labels
	found       [][]byte
	timestamped [][]byte        // may belong to others
	others      []labels.Labels // the series up of the other targets that the footprint matches
	ambiguous   bool            // one of them was scraped in the same millisecond
}

func (s *seriesSearch) addAttached(ls labels.Labels, at int64, v float64) {
	metric := ls.Get(commonmodel.MetricNameLabel)
	switch {
	case value.IsStaleNaN(v):
	case metric == "up" && !labels.Equal(ls, s.up) && !labels.Equal(ls, s.renamedUp):
		s.others = append(s.others, ls.Copy())
		s.ambiguous = s.ambiguous || slices.Contains(s.scrapes, at)
	case at >= s.before:
	case slices.Contains(s.scrapes, at):
		s.found = append(s.found, model.AppendKey(nil, ls))
	case slices.Contains(s.footprint.Timestamped, metric):
		s.timestamped = append(s.timestamped, model.AppendKey(nil, ls))
	}
}

func (s *seriesSearch) addDetached(ls labels.Labels, at int64, v float64) {
	differs := func(name string) bool { return ls.Get(name) != s.up.Get(name) }
	detached := differs(commonmodel.JobLabel) || differs(commonmodel.InstanceLabel)
	if detached && !value.IsStaleNaN(v) && at < s.before && slices.Contains(s.scrapes, at) {
		s.found = append(s.found, model.AppendKey(nil, ls))
	}
}

func (s *seriesSearch) result() [][]byte {
	if s.ambiguous {
		return nil
	}
	own := slices.DeleteFunc(s.timestamped, func(key []byte) bool {
		return slices.ContainsFunc(s.others, func(up labels.Labels) bool { return s.footprint.canBelongTo(model.KeyLabels(key), up) })
	})
	return append(s.found, own...)
}

// staleMarkers returns a batch that ends the stored series with the given keys, or nil if it would be empty. It omits the series
// that a target of this node has, because that target marks them.
func (t *term) staleMarkers(keys [][]byte, at int64) *model.Batch {
	b := &model.Batch{}
	for _, key := range keys {
		t.mu.Lock()
		scraped := t.mu.table.Has(key)
		t.mu.Unlock()
		if scraped && bytes.Equal(t.scraper.o.StoredKey(key), key) {
			continue
		}
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + 1})
		b.T = append(b.T, at)
		b.V = append(b.V, math.Float64frombits(value.StaleNaN))
	}
	if len(b.Series) == 0 {
		return nil
	}
	return b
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
// the target's last scrape, and due is that of the markers.
func (t *term) removeFalseMarkers(target *scrapeloop.Target, b *model.Batch, last, due int64) error {
	o := &t.scraper.o
	var stored int64 // time of the last stored scrape
	targetLabels := target.Labels(labels.NewBuilder(labels.EmptyLabels()))
	upKey := o.StoredKey(model.AppendKey(nil, upSeries(targetLabels)))
	if upKey != nil {
		var err error
		stored, _, err = lastScrape(t.ctx, o.Storage, model.KeyLabels(upKey), last-inheritWindow.Milliseconds(), o.Node.Now().UnixMilli())
		if err != nil {
			return err
		}
	}
	if stored > last { // Another node has scraped the target since, and writes the markers.
		b.Series = nil
		return nil
	}
	t.removeContinued(b, targetLabels, last, due)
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
			queried[id] = lastSamples(ctx, o.Storage, matchersOf(selector), from, o.Node.Now().UnixMilli(), func(ls labels.Labels, _ int64, _ float64) {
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
	ctx = scope.Unrestricted(ctx) // The scraper has no client. It reads only to mark series as stale and to resume targets.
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
