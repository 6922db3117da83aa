package server

import (
	"context"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// Appender stores batches. It is called from one goroutine, and must not retain the batch after
// Append returns.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// SelfScrape periodically stores the metrics of a gatherer, as a Prometheus scrape would.
type SelfScrape struct {
	Gatherer prometheus.Gatherer
	Appender Appender
	Interval time.Duration // must be positive
	Instance string        // value of the instance label
	Node     string        // value of the node label; "" omits it
	// Down returns the nodes that this node must report as down, as a map from node name to
	// instance label. It is optional.
	Down func() map[string]string
	// Members returns the names of the cluster's nodes. If it and Storage are set, the up series of a node that is
	// removed gets a stale marker.
	Members func() map[string]bool
	// Storage, if set, is searched for the series that the previous process stored within Lookback, so that
	// those that no longer exist get stale markers.
	Storage  storage.Queryable
	Lookback time.Duration
	Clock    clock.Clock  // nil: the system clock
	Logger   *slog.Logger // nil: discard
}

// Run scrapes immediately and then at each interval, until ctx is canceled.
func (s *SelfScrape) Run(ctx context.Context) {
	ctx = model.WithReserve(ctx, model.Reserve{Use: model.ReserveSelfMetrics})
	c, log := s.Clock, s.Logger
	if c == nil {
		c = clock.Real{}
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	live := seriesKeys{}
	members := map[string]bool{}
	start := c.Now()
	marked := s.Storage == nil
	for {
		if err := s.scrape(ctx, c.Now(), live); err != nil && ctx.Err() == nil {
			log.Warn("failed to store the server's own metrics", "err", err)
		}
		if err := s.markRemoved(ctx, c.Now(), members); err != nil && ctx.Err() == nil {
			log.Warn("failed to store a stale marker for a removed node", "err", err)
		}
		if !marked {
			err := s.markPrevious(ctx, start, live)
			if err != nil && ctx.Err() == nil {
				log.Warn("failed to store stale markers for the server's own metrics from before the restart", "err", err)
			}
			marked = err == nil || c.Now().Sub(start) > s.Lookback
		}
		ch, release := c.After(s.Interval)
		select {
		case <-ctx.Done():
			release()
			return
		case <-ch:
		}
	}
}

// Target returns the labels that are added to all series.
func (s *SelfScrape) Target() labels.Labels {
	b := labels.NewBuilder(labels.EmptyLabels())
	for _, l := range fixedLabels("strandline", s.Instance, s.Node) {
		b.Set(l.Name, l.Value)
	}
	return b.Labels()
}

// scrape stores the current metrics, and stale markers for the series in live that have ended. It updates live.
func (s *SelfScrape) scrape(ctx context.Context, now time.Time, live seriesKeys) error {
	families, err := s.Gatherer.Gather()
	if err != nil {
		return err
	}
	b := newFamilyBatch(now.UnixMilli(), "strandline", s.Instance, s.Node)
	for _, f := range families {
		b.family(f)
	}
	b.sample("up", nil, 1)
	ended := live.update(&b.Batch) // without the nodes that are down, which continue their own series
	addStaleMarkers(&b.Batch, ended, b.t)
	if s.Down != nil {
		for node, instance := range s.Down() {
			b.fixed = fixedLabels("strandline", instance, node)
			b.sample("up", nil, 0)
		}
	}
	res, err := s.Appender.Append(ctx, &b.Batch)
	if err != nil {
		return err
	}
	for _, key := range ended {
		delete(live, key)
	}
	return res.Err()
}

// familyBatch turns metric families into a batch, all at one time.
type familyBatch struct {
	model.Batch
	t       int64
	fixed   []labels.Label
	builder *labels.Builder
}

func newFamilyBatch(t int64, job, instance, node string) *familyBatch {
	return &familyBatch{t: t, builder: labels.NewBuilder(labels.EmptyLabels()), // which leaves out what is empty
		fixed: fixedLabels(job, instance, node)}
}

func fixedLabels(job, instance, node string) []labels.Label {
	return []labels.Label{{Name: "job", Value: job}, {Name: "instance", Value: instance}, {Name: "node", Value: node}}
}

// sample adds one value; extra are pairs of label name and value.
func (b *familyBatch) sample(name string, m *dto.Metric, v float64, extra ...string) {
	b.builder.Reset(labels.EmptyLabels())
	for _, l := range m.GetLabel() {
		b.builder.Set(l.GetName(), l.GetValue())
	}
	for _, l := range b.fixed {
		b.builder.Set(l.Name, l.Value)
	}
	for i := 0; i+1 < len(extra); i += 2 {
		b.builder.Set(extra[i], extra[i+1])
	}
	b.builder.Set(commonmodel.MetricNameLabel, name)
	n := len(b.T)
	b.T, b.V = append(b.T, b.t), append(b.V, v)
	b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, b.builder.Labels()), From: n, To: n + 1})
}

func (b *familyBatch) family(f *dto.MetricFamily) {
	name := f.GetName()
	b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: strings.ToLower(f.GetType().String()), Help: f.GetHelp(), Unit: f.GetUnit()})
	if f.GetType() == dto.MetricType_UNTYPED {
		b.Metadata[len(b.Metadata)-1].Type = "unknown"
	}
	for _, m := range f.GetMetric() {
		switch {
		case m.Counter != nil:
			b.sample(name, m, m.Counter.GetValue())
		case m.Gauge != nil:
			b.sample(name, m, m.Gauge.GetValue())
		case m.Untyped != nil:
			b.sample(name, m, m.Untyped.GetValue())
		case m.Summary != nil:
			for _, q := range m.Summary.GetQuantile() {
				b.sample(name, m, q.GetValue(), "quantile", number(q.GetQuantile()))
			}
			b.sample(name+"_sum", m, m.Summary.GetSampleSum())
			b.sample(name+"_count", m, float64(m.Summary.GetSampleCount()))
		case m.Histogram != nil:
			b.histogram(name, m)
		}
	}
}

// histogram adds a classic histogram; the bucket to infinity is implied in the family.
func (b *familyBatch) histogram(name string, m *dto.Metric) {
	h := m.GetHistogram()
	infinite := false
	for _, k := range h.GetBucket() {
		infinite = infinite || math.IsInf(k.GetUpperBound(), 1)
		b.sample(name+"_bucket", m, float64(k.GetCumulativeCount()), "le", number(k.GetUpperBound()))
	}
	if !infinite {
		b.sample(name+"_bucket", m, float64(h.GetSampleCount()), "le", "+Inf")
	}
	b.sample(name+"_sum", m, h.GetSampleSum())
	b.sample(name+"_count", m, float64(h.GetSampleCount()))
}

// number writes bucket bounds and quantiles as Prometheus 3 does: 1 is "1.0".
func number(v float64) string {
	if math.IsInf(v, 1) {
		return "+Inf"
	}
	s := strconv.FormatFloat(v, 'g', -1, 64)
	if !strings.ContainsAny(s, "e.") && !math.IsNaN(v) && !math.IsInf(v, 0) {
		s += ".0"
	}
	return s
}
