package rules

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	upstream "github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// The times of a simulation are seconds since its start.
const (
	lateRules       = "testdata/late.yml"
	faultsEnd       = 1500
	simulatedTime   = faultsEnd + 60
	simulatedQueues = 3
)

type sentSample struct {
	labels labels.Labels
	t      int64
	v      float64
	h      *histogram.Histogram
}

// lateSimulation has a sender whose queues are delayed, and servers that restart.
type lateSimulation struct {
	random    *rand.Rand
	scrapes   [][]sentSample
	counters  [4]float64
	downUntil [4]int
	goneUntil [4]int
	queues    [simulatedQueues][]sentSample
	replays   [simulatedQueues][]sentSample
	sendAt    [simulatedQueues]int

	start    time.Time
	specs    []GroupSpec
	healthy  [simulatedTime]bool // the server runs, and has current samples
	firing   [simulatedTime][]string
	recorded map[string]float64
}

func (s *lateSimulation) scrape(second int) {
	for i := range s.counters {
		if second%15 != 4*i || second < s.goneUntil[i] {
			continue
		}
		if s.random.IntN(15) == 0 {
			s.downUntil[i] = second + 60 + s.random.IntN(180)
		}
		s.counters[i] += float64(s.random.IntN(120))
		series := func(name string) labels.Labels {
			return labels.FromStrings("__name__", name, "instance", fmt.Sprint("i", i))
		}
		now := time.Now().UnixMilli()
		count := s.counters[i]
		h := &histogram.Histogram{Count: uint64(count), Sum: count / 2, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{int64(count)}}
		list := []sentSample{{series("up"), now, 1, nil}, {series("requests_total"), now, count, nil}, {series("latency"), now, 0, h}}
		if second < s.downUntil[i] {
			list[0].v = 0
		}
		// The last instance remains, because a missed evaluation without any current input stays a gap.
		if s.random.IntN(40) == 0 && i < len(s.counters)-1 {
			s.goneUntil[i] = second + 150
			list = []sentSample{{series("up"), now, staleNaN, nil}, {series("requests_total"), now, staleNaN, nil}}
		}
		s.scrapes = append(s.scrapes, list)
		for k, x := range list {
			queue := &s.queues[(i+k)%simulatedQueues]
			*queue = append(*queue, x)
		}
	}
}

// send sends one request of each queue that is not blocked. Some repeat the previous one.
func (s *lateSimulation) send(p *process, second int, to *Manager) {
	for i, queue := range s.queues {
		if second < s.sendAt[i] {
			continue
		}
		if s.random.IntN(10) > 0 {
			n := min(len(queue), 10+s.random.IntN(30))
			s.replays[i] = queue[:n]
			s.queues[i] = queue[n:]
		}
		b := &model.Batch{}
		for _, x := range s.replays[i] {
			if x.h == nil {
				addFloat(b, x.labels, x.t, x.v)
				continue
			}
			b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, x.labels), HFrom: len(b.Hist), HTo: len(b.Hist) + 1})
			b.Hist = append(b.Hist, model.HistogramSample{T: x.t, H: x.h})
		}
		_, err := to.o.Arrivals.Observing(p.data).Append(p.t.Context(), b)
		require.NoError(p.t, err)
		if len(s.queues[i]) == 0 {
			s.sendAt[i] = second + s.random.IntN(6)
		}
	}
}

// run simulates a standalone server if c is nil.
func (s *lateSimulation) run(p *process, c *testCluster, file string) {
	s.start = p.start
	restartAt := -1
	for second := range simulatedTime {
		s.scrape(second)
		until := func(seconds int) int { return min(second+seconds, faultsEnd-15) }
		switch fault := s.random.IntN(600); {
		case second == restartAt:
			p.restart(file)
		case second < 30 || second >= faultsEnd-30 || second < restartAt:
		case fault == 0 || second == faultsEnd-300:
			end := until(s.random.IntN(600))
			s.sendAt = [simulatedQueues]int{end, end, end}
		case fault < 3:
			s.sendAt[s.random.IntN(simulatedQueues)] = until(30)
		case fault < 5 && c == nil:
			p.m.Close()
			restartAt = until(1 + s.random.IntN(150))
		case fault < 10 && c != nil:
			c.assign(s.specs[s.random.IntN(len(s.specs))].Name, s.random.IntN(len(c.nodes)))
		}
		if c != nil {
			s.send(p, second, c.nodes[s.random.IntN(len(c.nodes))].api.m)
		} else if second >= restartAt {
			s.send(p, second, p.m)
		}
		isBehind := func(queue []sentSample) bool { return len(queue) > 0 && time.Now().UnixMilli()-queue[0].t > 10_000 }
		s.healthy[second] = second >= restartAt && !slices.ContainsFunc(s.queues[:], isBehind)
		p.until(time.Duration(second+1) * time.Second)
		p.mu.lapses = nil // The conditions come and go.
		s.firing[second] = p.firing()
	}
	s.recorded = s.results(p.t, p.engine.Queryable())
}

// results returns the recorded values up to the end of the faults, and the stale markers that end them.
func (s *lateSimulation) results(t *testing.T, from storage.Queryable) map[string]float64 {
	q, err := from.Querier(0, s.start.Add(faultsEnd*time.Second).UnixMilli())
	require.NoError(t, err)
	defer q.Close()
	out := map[string]float64{}
	set := q.Select(t.Context(), true, nil, labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".+:.+"))
	for set.Next() {
		ended := true
		it := set.At().Iterator(nil)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			var v float64
			if kind == chunkenc.ValFloat {
				_, v = it.At()
			} else {
				_, h := it.AtFloatHistogram(nil)
				v = h.Sum
			}
			key := fmt.Sprintf("%07d %s", it.AtT()-s.start.UnixMilli(), set.At().Labels())
			if !value.IsStaleNaN(v) {
				out[key] = v
			} else if !ended {
				out[key] = -1
			}
			ended = value.IsStaleNaN(v)
		}
	}
	require.NoError(t, set.Err())
	return out
}

// judge evaluates the rules with Prometheus, which has each sample immediately. It returns the results, and the alerts by second.
func (s *lateSimulation) judge(t *testing.T) (_ map[string]float64, firing [simulatedTime][]string) {
	prometheus := newTheirs(t)
	prometheus.start(lateRules)
	for _, scrape := range s.scrapes {
		for _, x := range scrape {
			prometheus.append(x.labels, x.t, x.v, x.h)
		}
		prometheus.commit()
	}
	for second := range simulatedTime {
		end := s.start.Add(time.Duration(second+1) * time.Second)
		slotOf := func(i int) time.Time { return Slot(s.specs[i].File, s.specs[i].Name, s.specs[i].Interval, end) }
		order := []int{0, 1, 2}
		slices.SortFunc(order, func(a, b int) int { return slotOf(a).Compare(slotOf(b)) })
		for _, i := range order {
			if end.Sub(slotOf(i)) < time.Second {
				prometheus.groups[i].Eval(t.Context(), slotOf(i))
			}
			for _, r := range prometheus.groups[i].AlertingRules() {
				for _, a := range r.ActiveAlerts() {
					if a.State == upstream.StateFiring {
						firing[second] = append(firing[second], r.Name()+" "+cmp.Or(a.Labels.Get("instance"), "other"))
					}
				}
			}
		}
	}
	return s.results(t, prometheus.db), firing
}

// checkAlerts requires each alert that has fired for a minute with current samples to have been sent. It returns their number.
func (s *lateSimulation) checkAlerts(t *testing.T, want *[simulatedTime][]string) (checked int) {
	const pendingTime = 30
	for second := 60 + pendingTime; second < simulatedTime; second++ {
		if slices.Contains(s.healthy[second-60-pendingTime:second+1], false) {
			continue
		}
		for _, name := range want[second] {
			has := func(names []string) bool { return slices.Contains(names, name) }
			if !slices.ContainsFunc(want[second-60:second], func(names []string) bool { return !has(names) }) {
				require.True(t, has(s.firing[second]), "%s does not fire at second %d", name, second)
				checked++
			}
		}
	}
	return checked
}

//tier:long
func TestLateSamplesAgainstPrometheus(t *testing.T) {
	text, err := os.ReadFile(lateRules)
	require.NoError(t, err)
	checked := 0
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := &lateSimulation{random: rand.New(rand.NewPCG(seed, 95))}
			file := strings.ReplaceAll(string(text), "- name: ", fmt.Sprint("- name: s", seed)) // The names determine the slots.
			withRepair(t, time.Hour, func(p *process) {
				if seed%2 == 0 {
					p.set(file)
					s.specs = p.m.wantedGroups()
					s.run(p, nil, file)
					return
				}
				p.runCluster(file, func(p *process, c *testCluster) {
					s.specs = c.nodes[0].api.m.wantedGroups()
					for i, g := range s.specs {
						c.assign(g.Name, i)
					}
					s.run(p, c, file)
				})
			})
			recorded, firing := s.judge(t)
			require.Greater(t, len(recorded), 1000)
			var wrong []string
			for key, want := range recorded {
				if got, ok := s.recorded[key]; !ok || max(got-want, want-got) > 1e-9 {
					wrong = append(wrong, fmt.Sprintf("%s is %v (stored: %t), want %v", key, got, ok, want))
				}
				delete(s.recorded, key)
			}
			for key, got := range s.recorded {
				wrong = append(wrong, fmt.Sprintf("%s is %v, want none", key, got))
			}
			slices.Sort(wrong)
			require.Empty(t, wrong[:min(len(wrong), 5)], "%d wrong results", len(wrong))
			checked += s.checkAlerts(t, &firing)
		})
	}
	require.Positive(t, checked)
}
