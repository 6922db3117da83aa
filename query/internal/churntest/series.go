package churntest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model"
)

// Options configure [Series]. Times are in milliseconds.
type Options struct {
	Start, End   int64  // all samples are in [Start, End)
	Interval     int64  // scrape interval
	Pods         int    // approximate number of pods at a time
	ReplicaLabel string // if set, an HA pair scrapes the float series of some pods
}

// namespaces includes a missing label and a value that must be escaped in a regular expression.
func namespaces() []string { return []string{"a", "b", "a|b.", ""} }

// Series returns the following metrics, sorted by labels:
//
//	cpu_total{ns, pod, container}  counter
//	memory{ns, pod, container}     gauge
//	latency{ns, pod}               native histogram, for some pods
//	pod_info{ns, pod, node, uid}   1; a pod that returns has another uid
//	pod_owner{ns, pod, owner}      1, for most pods
//	pod_alias{ns, alias}           gauge; alias is "pod/" followed by the name of the pod
//	quota{ns, owner}               gauge that exists all the time
//
// A pod lives for one scrape, a few scrapes or up to a third of the time, and ends with or without
// stale markers. Its successor starts after a gap, immediately or before that end, and may have the
// same name. Names also repeat across namespaces.
func Series(r *rand.Rand, o Options) []promql.Series {
	g := generator{Options: o, r: r, series: map[string]*promql.Series{}}
	for slot := range o.Pods {
		g.addPods(slot)
	}
	for _, ns := range namespaces()[1:] {
		g.add(life{from: o.Start, to: o.End}, g.gauge, "quota", "ns", ns, "owner", pick(r, "o0", "o1"))
	}
	var all []promql.Series
	for _, s := range g.series {
		if len(s.Floats)+len(s.Histograms) > 0 {
			all = append(all, *s)
		}
	}
	slices.SortFunc(all, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return all
}

type generator struct {
	Options
	r      *rand.Rand
	series map[string]*promql.Series
}

// life is the time in which a pod is scraped.
type life struct {
	from, to int64
	stale    bool // the last sample is a stale marker
	paired   bool
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// addPods adds a sequence of pods, each of which replaces the previous one.
func (g *generator) addPods(slot int) {
	r, n := g.r, len(namespaces())
	ns, name, scrapes := namespaces()[slot%n], 0, (g.End-g.Start)/g.Interval
	for from, uid := g.Start+r.Int64N(g.Interval), 0; from < g.End; uid++ {
		length := 1 + pick(r, 0, r.Int64N(6), r.Int64N(scrapes/10+1), r.Int64N(scrapes/3+1))
		l := life{from, min(g.End, from+length*g.Interval), r.IntN(3) > 0, g.ReplicaLabel != "" && slot%3 == 1}
		if r.IntN(4) > 0 {
			name = uid
		}
		pod := fmt.Sprintf("p%d-%d", slot/n, name)
		for _, container := range []string{"app", "proxy"}[:1+r.IntN(2)] {
			g.add(l, g.counter(), "cpu_total", "ns", ns, "pod", pod, "container", container)
			g.add(l, g.gauge, "memory", "ns", ns, "pod", pod, "container", container)
		}
		if slot%2 == 0 {
			g.add(life{l.from, l.to, l.stale, false}, g.counter(), "latency", "ns", ns, "pod", pod)
		}
		// Another target exports the info series, so they start and end at slightly different times.
		info, one := l, func() float64 { return 1 }
		info.from = max(g.Start, l.from+r.Int64N(3*g.Interval)-g.Interval)
		g.add(info, one, "pod_info", "ns", ns, "pod", pod, "node", pick(r, "n0", "n1", "n2", ""), "uid", fmt.Sprint(uid))
		g.add(info, g.gauge, "pod_alias", "ns", ns, "alias", "pod/"+pod)
		if r.IntN(5) > 0 {
			g.add(info, one, "pod_owner", "ns", ns, "pod", pod, "owner", fmt.Sprint("o", name%3))
		}
		from = max(from+g.Interval, l.to+g.Interval*pick(r, 0, 0, -2, 3, r.Int64N(scrapes/10+1)))
	}
}

func (g *generator) gauge() float64 { return 1 + 100*g.r.Float64() }

func (g *generator) counter() func() float64 {
	v := 0.0
	return func() float64 {
		if v += 10 * g.r.Float64(); g.r.IntN(300) == 0 {
			v = g.r.Float64()
		}
		return v
	}
}

// add appends the samples of one life to a series, or to both series of an HA pair.
func (g *generator) add(l life, next func() float64, name string, pairs ...string) {
	b := labels.NewBuilder(labels.FromStrings(pairs...)).Set("__name__", name) // omits empty values
	if !l.paired {
		g.scrape(b.Labels(), l, next)
		return
	}
	g.scrape(b.Set(g.ReplicaLabel, "r0").Labels(), life{l.from, l.to - g.r.Int64N(2)*(l.to-l.from)/2, l.stale, true}, next)
	g.scrape(b.Set(g.ReplicaLabel, "r1").Labels(), life{l.from + g.Interval/3, l.to, l.stale, true}, next)
}

func (g *generator) scrape(ls labels.Labels, l life, next func() float64) {
	s := g.series[ls.String()]
	if s == nil {
		s = &promql.Series{Metric: ls}
		g.series[ls.String()] = s
	}
	for t := l.from; t < l.to; t += g.Interval {
		v := next()
		if l.stale && t > l.from && t+g.Interval >= l.to {
			v = math.Float64frombits(value.StaleNaN)
		}
		// A series that returns before its previous life has ended skips the overlap.
		if ls.Get("__name__") != "latency" {
			if n := len(s.Floats); n == 0 || s.Floats[n-1].T < t {
				s.Floats = append(s.Floats, promql.FPoint{T: t, F: v})
			}
		} else if n := len(s.Histograms); n == 0 || s.Histograms[n-1].T < t {
			s.Histograms = append(s.Histograms, promql.HPoint{T: t, H: histogramOf(v)})
		}
	}
}

func histogramOf(v float64) *histogram.FloatHistogram {
	if value.IsStaleNaN(v) {
		return &histogram.FloatHistogram{Sum: v}
	}
	n := math.Ceil(v)
	return &histogram.FloatHistogram{Schema: 1, Count: 3 * n, Sum: v, PositiveSpans: []histogram.Span{{Length: 2}}, PositiveBuckets: []float64{n, 2 * n}}
}

// Between returns the part of a series in [from, to). It shares memory with s.
func Between(s promql.Series, from, to int64) promql.Series {
	float := func(t int64) int { return sort.Search(len(s.Floats), func(i int) bool { return s.Floats[i].T >= t }) }
	hist := func(t int64) int {
		return sort.Search(len(s.Histograms), func(i int) bool { return s.Histograms[i].T >= t })
	}
	return promql.Series{Metric: s.Metric, Floats: s.Floats[float(from):float(to)], Histograms: s.Histograms[hist(from):hist(to)]}
}

// Batch returns a batch that writes all samples of the series.
func Batch(series ...promql.Series) *model.Batch {
	b := &model.Batch{}
	for _, s := range series {
		bs := model.BatchSeries{Key: model.AppendKey(nil, s.Metric), From: len(b.T), HFrom: len(b.Hist)}
		for _, p := range s.Floats {
			b.T, b.V = append(b.T, p.T), append(b.V, p.F)
		}
		for _, p := range s.Histograms {
			b.Hist = append(b.Hist, model.HistogramSample{T: p.T, FH: p.H.Copy()})
		}
		if bs.To, bs.HTo = len(b.T), len(b.Hist); bs.To > bs.From || bs.HTo > bs.HFrom {
			b.Series = append(b.Series, bs)
		}
	}
	return b
}
