package live_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
)

var seeds = flag.Uint64("seeds", 4, "number of seeds for TestLiveBackfillAndQueryAgree and TestJoinsWithChurn")

// TestLiveBackfillAndQueryAgree checks that random expressions over random and late samples give
// the same steps live, in a backfill and from an instant query of the expression as written.
//
//tier:long
func TestLiveBackfillAndQueryAgree(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { testAgreement(t, seed) })
	}
}

func testAgreement(t *testing.T, seed uint64) {
	const backfill = 12 * time.Second
	rng := rand.New(rand.NewPCG(seed, 27))
	// With the smaller MaxSamples, a feed can follow only three series.
	r := newRig(t, live.Options{Delay: -1, Horizon: 5 * time.Second, Ring: 4096, MaxSamples: []int{0, 0, 0, 24}[seed%4]})
	w, g := r.world(rng), &grammar{rng}
	firstStep := map[*client]int64{}
	var clients []*client
	subscribe := func(r *rig, req live.Request) *client {
		c := r.subscribe(req)
		c.strict, c.complete = false, true
		firstStep[c] = floorTo(r.clock.Now().Add(-req.Backfill).UnixMilli(), req.Step.Milliseconds()) + req.Step.Milliseconds()
		clients = append(clients, c)
		return c
	}
	requests := make([]live.Request, 25)
	for i := range requests {
		requests[i] = live.Request{Query: g.vector(1 + rng.IntN(3)), Step: []time.Duration{700, 1000, 1500}[rng.IntN(3)] * time.Millisecond}
		subscribe(r, requests[i])
	}
	other := r.beside() // a second hub, so that backfills share nothing with the live steps
	defer other.leave()
	for round := range 8 {
		r.append(w.batch(r.clock.Now().UnixMilli()))
		r.clock.Advance(time.Duration(1000+rng.IntN(1000)) * time.Millisecond)
		for _, c := range clients {
			c.settleOn(firstStep[c])
		}
		if round != 4 {
			continue
		}
		for _, req := range requests {
			req.Backfill = backfill
			c, step := subscribe(other, req), req.Step.Milliseconds()
			last := floorTo(r.clock.Now().UnixMilli(), step)
			c.until(last)
			for at := firstStep[c]; at <= last; at += step {
				if why := c.differs(at, r.ask(req.Query, at)); why != "" {
					t.Fatal("backfill:", why)
				}
			}
		}
	}
}

func sampleOf(t int64, v float64, ls ...string) *model.Batch {
	return &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(ls...)), To: 1}}, T: []int64{t}, V: []float64{v}}
}

// TestLateSampleCorrects checks that a late sample corrects a step however the expression reads it.
func TestLateSampleCorrects(t *testing.T) {
	at := func(i int64) int64 { return start.UnixMilli() + i*1000 }
	var terms []string
	for i := range 17 {
		terms = append(terms, fmt.Sprintf(`sum(m{z!="%d"})`, i))
	}
	// The first 70,000 samples fill the feed and change no step.
	flood := gauge("a", 0, 0)
	flood.T, flood.V, flood.Series[0].To = nil, nil, 70_001
	for i := range int64(70_000) {
		flood.T, flood.V = append(flood.T, at(-200)+i), append(flood.V, 0)
	}
	flood.T, flood.V = append(flood.T, at(1)), append(flood.V, 5)
	info := func(name string, t int64) *model.Batch {
		return sampleOf(t, 1, "__name__", name, "job", "j", "instance", "i", "version", "2")
	}
	for _, x := range []struct {
		name, query string
		maxSamples  int
		late        *model.Batch
	}{
		{"too many series", `sum(m) + 0`, 8, gauge("a", at(1), 5)},
		{"series limit reached later", `sum(m) + 0`, 16, gauge("c", at(1), 5)},
		{"too many selectors", strings.Join(terms, " + "), 0, gauge("a", at(1), 5)},
		{"feed overflow", `sum(m) + 0`, 0, flood},
		{"computed range", `sum_over_time(m[10s*2])`, 0, gauge("a", at(-10), 5)},
		{"computed offset", `m offset (20s+10s)`, 0, gauge("a", at(-30), 5)},
		{"computed subquery", `sum_over_time(m[20s*2:5s])`, 0, gauge("a", at(-30), 5)},
		{"@", fmt.Sprint(`m @ `, at(-40)/1000), 0, gauge("a", at(-45), 5)},
		{"subquery with @", fmt.Sprint(`sum_over_time(m[10s:5s] @ `, at(-40)/1000, `)`), 0, gauge("a", at(-60), 5)},
		{"info", `info(m)`, 0, info("target_info", at(1))},
		{"info with offset", `info(up offset 30s, {__name__="build_info"})`, 0, info("build_info", at(-35))},
	} {
		t.Run(x.name, func(t *testing.T) {
			r := newRig(t, live.Options{Delay: -1, MaxSamples: x.maxSamples})
			r.append(gauge("a", at(0), 1))
			r.append(sampleOf(at(0), 1, "__name__", "m", "job", "j", "instance", "i"))
			r.append(sampleOf(at(-30), 1, "__name__", "up", "job", "j", "instance", "i"))
			c := r.subscribe(live.Request{Query: x.query})
			for i := range int64(4) {
				r.clock.Advance(time.Second)
				c.until(at(i + 1))
			}
			r.append(x.late)
			r.clock.Advance(time.Second)
			c.settleOn(at(1))
			if c.steps[at(2)].Rev == 0 {
				t.Errorf("the step was not corrected: %v", c.rows[at(2)])
			}
		})
	}
}

// TestInvalidDurationIsRejected checks that a subscription fails like the instant query does.
func TestInvalidDurationIsRejected(t *testing.T) {
	r := newRig(t, live.Options{})
	_, err := r.hub.Subscribe(t.Context(), live.Request{Query: `rate(m[step()])`})
	if want := r.ask(`rate(m[step()])`, 0).err; err == nil || query.KindOf(err) != query.BadData || err.Error() != want.Error() {
		t.Errorf("got %v, want %v", err, want)
	}
}
