package workload

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/shard/model"
)

// Properties of every aged store.
const (
	AgedReplicaLabel = "__replica__" // the default replica-label
	AgedNamespaces   = 40
	AgedSeriesPerPod = 16 // per sender
	// AgedDeletedNamespace has a tombstone for five days of the hot tier. It affects too few samples to cause a rewrite.
	AgedDeletedNamespace = AgedNamespaces - 1
)

// Durations in milliseconds. The windows and ages are the server's defaults.
const (
	minuteMs   = int64(60_000)
	hotWindow  = 24 * 60 * minuteMs
	warmWindow = 7 * hotWindow
	coldWindow = 28 * hotWindow
	warmAfter  = 7 * hotWindow
	coldAfter  = 30 * hotWindow
)

const (
	agedSenders     = 2
	endedPodScrapes = 8 // few, because the cost of age depends on the number of series
)

// AgedOptions describe an aged store. Counts of series are rounded down to whole pods. They include only one
// sender of the HA pair, except for ActiveSeries.
type AgedOptions struct {
	End    time.Time     // of the history; must be set
	Span   time.Duration // of the history; at least 90 days, and two years by default
	Shards int           // default: 8

	ActiveSeries int // have a sample per minute during the last day
	EndedSeries  int // spread evenly over the history
	DedupSeries  int // additional ended series in the week that is due for deduplication
	ColdSeries   int // additional ended series in the window that is due for the cold tier

	// LabelBytes, if set, gives each of the ColdSeries a unique label of this length.
	LabelBytes int
	// PaddingBytes enlarges the cold blocks by this total, with chunk pages that are holes in sparse files.
	// The pages belong to no series and have no valid checksums, so the server must run with scrub-rate=0.
	PaddingBytes int64
}

// Aged is the history of a Kubernetes cluster that an HA pair has monitored for years. The same options
// give the same samples. It is safe for concurrent use.
type Aged struct {
	opts       AgedOptions
	start, end int64
	dueCold    int64 // start of the window that is due for the cold tier; older blocks are cold
	dueWeek    int64 // start of the week that is due for deduplication; older blocks are not hot, and have one sender
	cohorts    []cohort
	active     cohort
	pods       int
}

// cohort is a range of pods whose first scrapes are spread evenly over a period.
type cohort struct {
	firstPod, pods int
	from, period   int64
	scrapes        int64 // per pod
	interval       int64
	labelBytes     int
}

// scrapeTimes returns the timestamps in [minT, maxT] of one of the cohort's pods.
func (c *cohort) scrapeTimes(pod int, minT, maxT int64) (times []int64) {
	first := c.from + int64(pod-c.firstPod)*(c.period/minuteMs)/int64(c.pods)*minuteMs
	last := min(maxT, first+(c.scrapes-1)*c.interval)
	if first < minT {
		first += (minT - first + c.interval - 1) / c.interval * c.interval
	}
	for t := first; t <= last; t += c.interval {
		times = append(times, t)
	}
	return times
}

// NewAged returns the history for the options. Aged.Write stores it.
func NewAged(o AgedOptions) *Aged {
	o.Span = cmp.Or(o.Span, 730*24*time.Hour)
	o.Shards = cmp.Or(o.Shards, 8)
	a := &Aged{opts: o, end: o.End.Truncate(time.Minute).UnixMilli()}
	a.start = a.end - o.Span.Truncate(time.Hour).Milliseconds()
	a.dueCold = (a.end-coldAfter)/coldWindow*coldWindow - coldWindow
	a.dueWeek = (a.end-warmAfter)/warmWindow*warmWindow - warmWindow

	add := func(series int, c cohort) cohort {
		c.firstPod = a.pods
		c.pods = series / AgedSeriesPerPod
		a.pods += c.pods
		a.cohorts = append(a.cohorts, c)
		return c
	}
	ended := func(from, period int64, labelBytes int) cohort {
		return cohort{from: from, period: period - endedPodScrapes*minuteMs, scrapes: endedPodScrapes, interval: minuteMs, labelBytes: labelBytes}
	}
	const hour = 60 * minuteMs
	add(AgedSeriesPerPod, cohort{from: a.start, scrapes: (a.end - a.start) / hour, interval: hour})   // one pod is in every window
	add(AgedNamespaces*AgedSeriesPerPod, cohort{from: a.start, scrapes: 240, interval: minuteMs / 2}) // dense enough for downsampling
	a.active = add(o.ActiveSeries/agedSenders, cohort{from: a.end - hotWindow, scrapes: hotWindow/minuteMs + 1, interval: minuteMs})
	add(o.EndedSeries, ended(a.start, a.end-2*hour-a.start, 0))
	add(o.DedupSeries, ended(a.dueWeek, warmWindow, 0))
	add(o.ColdSeries, ended(a.dueCold, coldWindow, o.LabelBytes))
	return a
}

// Range returns the times of the first and the last sample.
func (a *Aged) Range() (start, end time.Time) { return time.UnixMilli(a.start), time.UnixMilli(a.end) }

// DueWeek returns the start of the week that is due for deduplication and for the warm tier.
func (a *Aged) DueWeek() time.Time { return time.UnixMilli(a.dueWeek) }

// DueCold returns the start of the 28 days that are due for the cold tier.
func (a *Aged) DueCold() time.Time { return time.UnixMilli(a.dueCold) }

// AgedIdleFlags returns server flags that postpone the due work of an aged store by at least a week.
func AgedIdleFlags() []string { return []string{"--warm-after=21d", "--cold-after=90d"} }

// AgedNamespace returns the name of a namespace, given a number below AgedNamespaces.
func AgedNamespace(n int) string { return fmt.Sprintf("team-%02d", n) }

// AgedSeries is a series of an aged store.
type AgedSeries struct {
	Key    []byte  // see model.KeyLabels
	Times  []int64 // Unix milliseconds; shared with other series
	number int     // the same for both senders
}

// Value returns the value of the series at a time.
func (s *AgedSeries) Value(t int64) float64 {
	return float64(int64(s.number) + t/minuteMs*int64(s.number%7))
}

// Series yields the series of a namespace as queries return them: without the replica label and deleted samples.
func (a *Aged) Series(namespace int) iter.Seq[AgedSeries] {
	minT, maxT := a.deletedRange()
	deleted := func(t int64) bool { return namespace == AgedDeletedNamespace && minT <= t && t <= maxT }
	return func(yield func(AgedSeries) bool) {
		for _, c := range a.cohorts {
			for pod := c.firstPod; pod < c.firstPod+c.pods; pod++ {
				if pod%AgedNamespaces != namespace {
					continue
				}
				times := slices.DeleteFunc(c.scrapeTimes(pod, a.start, a.end), deleted)
				for _, s := range agedPodSeries(pod, 0, c.labelBytes, times) {
					s.Key = model.AppendKeyWithout(nil, s.Key, AgedReplicaLabel)
					if !yield(s) {
						return
					}
				}
			}
		}
	}
}

// deletedRange follows the due week, because a deduplication would apply the tombstone and remove it.
func (a *Aged) deletedRange() (minT, maxT int64) {
	minT = a.dueWeek + warmWindow
	return minT, minT + 5*hotWindow - 1
}

// ActivePods returns the number of pods that have the active series.
func (a *Aged) ActivePods() int { return a.active.pods }

// ActiveBodies yields remote write requests that continue the active series at a time.
func (a *Aged) ActiveBodies(t time.Time) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for series := range a.activeBatches(t.UnixMilli()) {
			if !yield(agedBody(series)) {
				return
			}
		}
	}
}

func (a *Aged) activeBatches(t int64) iter.Seq[[]AgedSeries] {
	return slices.Chunk(agedScrape(a.active.firstPod, a.active.pods, t), 500)
}

// NewPodBody returns a remote write request from both senders for the nth pod that is not in the history.
func (a *Aged) NewPodBody(n int, t time.Time) []byte {
	return agedBody(agedScrape(a.pods+n, 1, t.UnixMilli()))
}

// agedScrape returns the series of some pods from both senders, with one sample each.
func agedScrape(firstPod, pods int, t int64) (all []AgedSeries) {
	for pod := firstPod; pod < firstPod+pods; pod++ {
		for sender := range agedSenders {
			all = append(all, agedPodSeries(pod, sender, 0, []int64{t})...)
		}
	}
	return all
}

func agedBody(scrape []AgedSeries) []byte {
	var raw []byte
	for _, s := range scrape {
		raw = protowire.AppendTag(raw, 1, protowire.BytesType)
		raw = protowire.AppendBytes(raw, appendSample(s.Key, s.Value(s.Times[0]), s.Times[0]))
	}
	return snappy.Encode(nil, raw)
}

// agedPodSeries returns the series that one sender has for a pod, or nil if there are no times.
func agedPodSeries(pod, sender, labelBytes int, times []int64) []AgedSeries {
	if len(times) == 0 {
		return nil
	}
	seed := rng(pod)
	r := rng(seed.next())
	id := podIdentity{namespace: AgedNamespace(pod % AgedNamespaces), node: int(r.next() % 100), uid: newUID(&r)}
	id.workload = fmt.Sprint("service-", r.next()%200)
	id.name = fmt.Sprintf("%s-%010x-%05x", id.workload, r.next()>>24, pod)

	all := make([]AgedSeries, 0, AgedSeriesPerPod)
	add := func(labels [][2]string, metrics ...string) {
		labels = append(labels, [2]string{AgedReplicaLabel, fmt.Sprint("prometheus-k8s-", sender)})
		slices.SortFunc(labels, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
		common := make([]byte, 0, 1024)
		for _, l := range labels {
			common = model.AppendKeyLabel(common, l[0], l[1])
		}
		for _, metric := range metrics {
			number := pod*AgedSeriesPerPod + len(all)
			key := model.AppendKeyLabel(make([]byte, 0, len(common)+labelBytes+80), "__name__", metric)
			key = append(key, common...)
			if labelBytes > 0 {
				key = model.AppendKeyLabel(key, "workload_annotation", fmt.Sprintf("%-*d", labelBytes, number))
			}
			all = append(all, AgedSeries{Key: key, Times: times, number: number})
		}
	}
	for _, container := range []string{id.workload, "istio-proxy", ""} {
		add(id.cadvisorLabels(container, &r), "container_cpu_usage_seconds_total", "container_cpu_cfs_periods_total",
			"container_memory_working_set_bytes", "container_fs_writes_bytes_total")
	}
	state := [][2]string{{"job", "kube-state-metrics"}, {"instance", "10.244.3.17:8443"}, {"uid", id.uid}}
	add(append(id.podLabels(), state...), "kube_pod_info", "kube_pod_owner", "kube_pod_status_ready", "kube_pod_start_time")
	return all
}
