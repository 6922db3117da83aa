package scraper

import (
	"context"
	"errors"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

const (
	// inheritWindow is the maximum age of a scrape whose series are inherited. Queries ignore older
	// samples with the default lookback.
	inheritWindow = 5 * time.Minute
	// inheritTimeout limits how long the search for those series delays the sample up 0.
	inheritTimeout = 5 * time.Second
)

// lastScrapedSeries returns the series of the last stored scrape of a target, if that scrape succeeded.
// It is for a target that is already down at its first scrape in a term, typically because it failed
// together with the node that scraped it. The series are those with the target's labels whose last
// sample has the same timestamp as the last sample of up.
func lastScrapedSeries(ctx context.Context, q storage.Queryable, target labels.Labels, before int64) (found []labels.Labels, _ error) {
	ctx, cancel := context.WithTimeout(ctx, inheritTimeout)
	defer cancel()
	var matchers []*labels.Matcher
	target.Range(func(l labels.Label) {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value)) // only a regular expression can fail
	})
	up := labels.NewBuilder(target).Set(commonmodel.MetricNameLabel, "up").Labels()
	var last int64
	var succeeded, ambiguous bool
	withName := append([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, "up")}, matchers...)
	err := lastSamples(ctx, q, withName, before-inheritWindow.Milliseconds(), before, func(ls labels.Labels, t int64, v float64) {
		if labels.Equal(ls, up) {
			last, succeeded = t, v == 1
		}
	})
	if err != nil || !succeeded {
		return nil, err
	}
	err = lastSamples(ctx, q, matchers, last, before, func(ls labels.Labels, t int64, v float64) {
		if t == last && !value.IsStaleNaN(v) {
			found = append(found, ls.Copy())
			// A target with additional labels was scraped in the same millisecond.
			ambiguous = ambiguous || ls.Get(commonmodel.MetricNameLabel) == "up" && !labels.Equal(ls, up)
		}
	})
	if err != nil || ambiguous {
		return nil, err
	}
	return found, nil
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
