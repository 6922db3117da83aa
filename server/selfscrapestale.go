package server

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// seriesKeys is the set of series that a SelfScrape may have stored, and has not marked as stale.
type seriesKeys map[string]bool

// update adds the current series, and returns the others.
func (k seriesKeys) update(current seriesKeys) (ended []string) {
	maps.Copy(k, current)
	for key := range k {
		if !current[key] {
			ended = append(ended, key)
		}
	}
	return ended
}

func addStaleMarkers(b *model.Batch, keys []string, t int64) {
	for _, key := range keys {
		b.Add(model.KeyLabels([]byte(key)), time.UnixMilli(t), math.Float64frombits(value.StaleNaN))
	}
}

// markPrevious stores stale markers for the series of the previous process that are not in live. They precede the
// first scrape of this process, so they cannot hide any of its samples.
func (s *SelfScrape) markPrevious(ctx context.Context, start time.Time, live seriesKeys) error {
	t := start.UnixMilli() - 1
	q, err := s.Storage.Querier(t-s.Lookback.Milliseconds(), t-1)
	if err != nil {
		return err
	}
	defer q.Close()
	previous, err := s.previousSeries(ctx, q)
	if err != nil {
		return err
	}
	var ended []string
	for _, key := range previous {
		if !live[key] {
			ended = append(ended, key)
		}
	}
	return s.mark(ctx, ended, t)
}

// markTimeout limits the last write of a replaced server. A former primary ends its backlog a few seconds later.
const markTimeout = 5 * time.Second

// markReplaced stores stale markers for all series of a server that has been replaced. Otherwise, its successor would
// read their last values for Lookback, and take their end for an outage during which alerts must not resolve.
// It ignores the cancellation of ctx.
func (s *SelfScrape) markReplaced(ctx context.Context, now time.Time, live seriesKeys) error {
	// The metrics of a program continue in its own process, and no other server takes them over.
	isReplaced := s.isOwn() && s.Node.CheckWrite() != nil
	if !isReplaced {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTimeout)
	defer cancel()
	ended := slices.Collect(maps.Keys(live))
	for node, instance := range s.downNodes() {
		ended = append(ended, string(model.AppendKey(nil, upOf(s.targetOf(instance, node)))))
	}
	return s.mark(ctx, ended, now.UnixMilli()+1) // The last scrape can have been in this millisecond.
}

// upOf returns the labels of a target's up series.
func upOf(target labels.Labels) labels.Labels {
	return labels.NewBuilder(target).Set(commonmodel.MetricNameLabel, "up").Labels()
}

// mark stores stale markers at t.
func (s *SelfScrape) mark(ctx context.Context, ended []string, t int64) error {
	if len(ended) == 0 {
		return nil
	}
	b := &model.Batch{}
	addStaleMarkers(b, ended, t)
	res, err := s.Appender.Append(ctx, b)
	if err != nil {
		return err
	}
	return res.Err()
}

// markRemoved stores a stale marker for the up series of each known node that is no longer a member, and updates known.
// Every node does this, because the one that has reported the removed node as down may have stopped.
func (s *SelfScrape) markRemoved(ctx context.Context, now time.Time, known map[string]bool) error {
	// Only the server's own scrape stores up series for other nodes.
	if !s.isOwn() || !topology.InCluster(s.Node) || s.Storage == nil {
		return nil
	}
	members := s.Node.Members()
	maps.Copy(known, members)
	for node := range known {
		if _, isMember := members[node]; isMember || node == s.Node.NodeName() {
			continue
		}
		keys, err := s.upSeries(ctx, node, now)
		if err == nil {
			err = s.mark(ctx, keys, now.UnixMilli())
		}
		if err != nil {
			return err
		}
		delete(known, node)
	}
	return nil
}

// upSeries returns the keys of a node's recent up series. There are several if its address has changed.
func (s *SelfScrape) upSeries(ctx context.Context, node string, now time.Time) (keys []string, err error) {
	q, err := s.Storage.Querier(now.Add(-s.Lookback).UnixMilli(), now.UnixMilli())
	if err != nil {
		return nil, err
	}
	defer q.Close()
	ctx = scope.Unrestricted(ctx) // The server reads its own series, to mark them as stale.
	set := q.Select(ctx, false, nil,
		&labels.Matcher{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "up"},
		&labels.Matcher{Type: labels.MatchEqual, Name: "job", Value: s.job()},
		&labels.Matcher{Type: labels.MatchEqual, Name: "node", Value: node})
	for set.Next() {
		// A series with further labels is about a node of another installation.
		ls := set.At().Labels()
		if labels.Equal(ls, upOf(s.targetOf(ls.Get("instance"), node))) {
			keys = append(keys, string(model.AppendKey(nil, ls)))
		}
	}
	return keys, set.Err()
}

// previousSeries returns the keys of the series whose last sample is from a scrape of this server. Other series, such
// as the results of rules, can have the same labels, but not the same timestamps as up.
func (s *SelfScrape) previousSeries(ctx context.Context, q storage.Querier) (keys []string, err error) {
	var matchers []*labels.Matcher
	s.Target().Range(func(l labels.Label) {
		matchers = append(matchers, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
	})
	up := upOf(s.Target())
	scraped, last := map[int64]bool{}, map[string]int64{}
	ctx = scope.Unrestricted(ctx) // The server reads its own series, to mark them as stale.
	set := q.Select(ctx, false, nil, matchers...)
	var it chunkenc.Iterator
	for set.Next() {
		ls := set.At().Labels()
		isUp := labels.Equal(ls, up)
		t, v := int64(0), math.Float64frombits(value.StaleNaN)
		it = set.At().Iterator(it)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			t, v = valueOrSum(it, kind)
			if isUp && v == 1 {
				scraped[t] = true
			}
		}
		if err := it.Err(); err != nil {
			return nil, err
		}
		if !value.IsStaleNaN(v) {
			last[string(model.AppendKey(nil, ls))] = t
		}
	}
	for key, t := range last {
		if scraped[t] {
			keys = append(keys, key)
		}
	}
	return keys, set.Err()
}

// valueOrSum returns the current sample of it. The value of a histogram is its sum, which also identifies a stale marker.
func valueOrSum(it chunkenc.Iterator, kind chunkenc.ValueType) (int64, float64) {
	if kind == chunkenc.ValFloat {
		return it.At()
	}
	t, h := it.AtFloatHistogram(nil)
	return t, h.Sum
}
