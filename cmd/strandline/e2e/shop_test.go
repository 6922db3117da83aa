package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"
)

// TestShopTotals runs a shop through redeploys, restarts and a failover, and compares the totals with its ledger after each.
//
// No step depends on timing: an instance stops only after its last event has been counted, and each check waits for the
// correct result. A total that is too high never becomes correct again.
//
//tier:peers
func TestShopTotals(t *testing.T) {
	t.Parallel()
	s := &shop{shopDeployment: deployShop(t), random: rand.New(rand.NewPCG(1, 2)), ledger: newShopLedger()}

	s.startOldInstances()
	s.redeploy()
	s.awaitOldInstances()
	s.sell("DE")
	s.check("the first release")

	s.sellAbroadInOldProcess()
	s.check("a first order in an old process")

	s.stopCluster()
	s.sell("FR")
	s.startNodes(0, 1, 2)
	s.check("a restart of the cluster")

	s.redeploy()
	s.check("a redeploy")

	s.orderDuringScrape("IS")
	s.check("a first order during a scrape")

	s.restartInPlace()
	s.check("a restart of the instances")

	failed := s.scraperOf("old")
	s.nodes[failed].kill(t)
	s.sell("LU")
	s.check("a failover")

	s.redeploy()
	s.check("a redeploy without a node")

	s.startNodes(failed)
	s.sell("MT")
	s.check("the return of the node")

	for _, n := range s.nodes {
		s.await("the totals on "+n.base, func() error { return s.compareTotals(n.base) })
	}
	s.checkMonthlyCSV()
	s.checkPeakUsers()
	s.checkNoSpike()
	s.checkAlerts()
}

// shop has the running instances of all jobs, and records their events in its ledger.
type shop struct {
	*shopDeployment
	random *rand.Rand
	ledger *shopLedger

	release int
	current []*shopInstance // of the release
	old     []*shopInstance // see oldAge; they are never redeployed
}

type shopInstance struct {
	processOptions
	shopProcess
}

func (s *shop) newInstance(o processOptions) *shopInstance {
	s.ledger.users[o.job] += int64(o.users)
	return &shopInstance{o, s.newProcess(o)}
}

// open makes an instance reachable if it is a scrape target.
func (s *shop) open(in *shopInstance) {
	if h, ok := in.shopProcess.(http.Handler); ok {
		s.expose(in.job, in.instance, h)
	}
}

func (s *shop) stop(in *shopInstance) {
	s.expose(in.job, in.instance, nil)
	in.stop()
	s.ledger.users[in.job] -= int64(in.users)
}

func (s *shop) order(in *shopInstance, country string) {
	cents := 99 + s.random.Int64N(10_000)
	in.order(country, float64(cents)/100)
	s.ledger.addOrder(in.processOptions, country, cents)
}

// sell places an order from a country with each instance. If the country is new, that creates their series.
func (s *shop) sell(country string) {
	for _, in := range s.current {
		s.order(in, country)
	}

	for _, in := range s.old {
		s.order(in, "DE")

		// The OpenTelemetry SDK gives a new series the start of its instrument; see sellAbroadInOldProcess.
		hasStartPerSeries := !in.withoutStarts && in.job != cumulativeJob
		if hasStartPerSeries {
			s.order(in, country)
		}
	}
}

// sellAbroadInOldProcess creates series whose declared start is oldAge ago. Only the previous export shows that they are new.
func (s *shop) sellAbroadInOldProcess() {
	for _, in := range s.old {
		if in.job == cumulativeJob {
			s.order(in, "AT")
		}
	}
}

// startOldInstances starts instances with orders and errors from long ago, which are therefore not in the ledger.
func (s *shop) startOldInstances() {
	for _, o := range []processOptions{
		{job: scrapedJob, instance: "old"},
		{job: scrapedJob, instance: "old-without-starts", withoutStarts: true},
		{job: forwardedJob, instance: "old"},
		{job: cumulativeJob, instance: "old"},
	} {
		o.old = true
		in := s.newInstance(o)
		in.order("DE", 1)
		in.fail()
		s.open(in)
		s.old = append(s.old, in)
	}
}

// awaitOldInstances waits for their first samples. An order before those could not be distinguished from the ones of long ago.
func (s *shop) awaitOldInstances() {
	const counters = 3
	awaitValue(s.t, s.runningNode(), `count({__name__=~"shop_.*_total",instance=~"old.*"})`, fmt.Sprint(counters*len(s.old)))
}

// redeploy replaces the two instances of each job with others. Both have orders before they are first collected, and one of
// them has a single error.
func (s *shop) redeploy() {
	for _, in := range s.current {
		s.stop(in)
	}

	s.release++
	s.current = nil
	for _, job := range []string{scrapedJob, forwardedJob, cumulativeJob, deltaJob} {
		for replica := range 2 {
			in := s.newInstance(processOptions{job: job, instance: fmt.Sprintf("v%d-%d", s.release, replica), users: usersPerInstance + s.release})
			for range 1 + s.random.IntN(5) {
				s.order(in, "DE")
			}
			if replica == 0 {
				in.fail()
				s.ledger.addError(in.processOptions)
			}

			s.open(in)
			s.current = append(s.current, in)
		}
	}
	s.publishTargets()
}

// restartInPlace replaces each process of the release with one that has the same labels. Its counters soon exceed the
// previous ones, so only their start timestamps reveal the reset.
func (s *shop) restartInPlace() {
	const orders = 50

	for i, previous := range s.current {
		s.stop(previous)

		in := s.newInstance(previous.processOptions)
		for range orders {
			s.order(in, "DE")
		}
		s.open(in)
		s.current[i] = in
	}
}

// orderDuringScrape places the first order from a country after a scrape has taken its timestamp, so the new counters start
// after their first sample.
func (s *shop) orderDuringScrape(country string) {
	for _, in := range s.current {
		h, ok := in.shopProcess.(http.Handler)
		if !ok {
			continue
		}

		var once sync.Once
		ordered := make(chan struct{})
		s.expose(in.job, in.instance, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			once.Do(func() {
				time.Sleep(5 * time.Millisecond) // Timestamps have a resolution of a millisecond.
				s.order(in, country)
				close(ordered)
			})
			h.ServeHTTP(w, r)
		}))

		select {
		case <-ordered:
		case <-time.After(patience):
			s.t.Fatalf("%s/%s was not scraped", in.job, in.instance)
		}
	}
}
