package demo

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	// firstRedeploy is the time from the start of the demo to its first redeploy. Redeploys then recur with the
	// incidents, but between them, so that the search for changes does not suggest a redeploy as their cause.
	firstRedeploy = 9 * time.Minute
	// pastRedeployPeriod spaces the redeploys in the history.
	pastRedeployPeriod = 6 * time.Hour

	replicas = 2
)

// releaseAt returns the number of the release that runs at a time relative to the start of the demo. The release at
// the start is 0, so those in the history are negative.
func releaseAt(elapsed time.Duration) int {
	age := elapsed - firstRedeploy + incidentPeriod
	if age >= 0 {
		return int(age / incidentPeriod)
	}
	return int(math.Floor(float64(age) / float64(pastRedeployPeriod)))
}

// sales generates the users and the orders. Each order is recorded twice: in the counters of an instance, which a
// redeploy discards, and in the ledger.
type sales struct {
	registry  *registry
	regions   []*region
	release   int
	instances []*instance
	ledger    ledger
}

// region is a group of customers.
type region struct {
	name       string
	users      float64 // at a load of 1
	orderValue float64 // average, in dollars
	interest   drift
}

// instance is a process of the shop. Its series are indexed by the name of the region.
type instance struct {
	name                         string
	activeUsers, orders, revenue map[string]*series
}

// ledger has the true totals since the beginning of the history, as the database of a shop would. The dashboard shows
// them next to the totals of the instances.
type ledger struct{ orders, revenue *series }

// newSales returns sales whose ledger begins at start.
func newSales(r *registry, start time.Time) *sales {
	return &sales{
		registry: r,
		regions: []*region{
			{name: "americas", users: 900, orderValue: 14},
			{name: "europe", users: 650, orderValue: 12},
			{name: "asia", users: 400, orderValue: 9},
		},
		ledger: ledger{
			orders:  r.addCounter(start, "shop_ledger_orders_total", "job", "ledger"),
			revenue: r.addCounter(start, "shop_ledger_revenue_dollars_total", "job", "ledger"),
		},
	}
}

func (s *sales) advance(random *rand.Rand, c conditions) {
	const (
		ordersPerUserSecond = 0.0004
		abandonedInIncident = 0.6
	)

	if s.instances == nil || s.release != c.release {
		s.redeploy(c)
	}

	for _, r := range s.regions {
		users := math.Round(r.users * c.load * r.interest.next(random, 0.015) / replicas)
		for _, in := range s.instances {
			in.activeUsers[r.name].value = users

			orders := events(random, users*ordersPerUserSecond*interval.Seconds()*(1-abandonedInIncident*c.severity))
			if orders > 0 {
				dollars := roundTo(orders*r.orderValue*(0.7+0.6*random.Float64()), 100)
				s.record(c.time, in, r.name, orders, dollars)
			}
		}
	}
}

// redeploy replaces all instances.
func (s *sales) redeploy(c conditions) {
	for _, in := range s.instances {
		in.stop()
	}

	s.release = c.release
	s.instances = nil
	for replica := range replicas {
		in := &instance{
			name:        fmt.Sprintf("shop-%s-%d", c.time.Format("0102-150405"), replica+1),
			activeUsers: map[string]*series{},
			orders:      map[string]*series{},
			revenue:     map[string]*series{},
		}
		for _, r := range s.regions {
			in.activeUsers[r.name] = s.registry.add("shop_active_users", in.labels(r.name)...)
		}
		s.instances = append(s.instances, in)
	}
}

// record adds orders that an instance has completed since the sample before t.
func (s *sales) record(t time.Time, in *instance, region string, orders, dollars float64) {
	// As with most client libraries, a counter appears at its first event. Only its start shows that this event is new.
	if in.orders[region] == nil {
		start := t.Add(-startLead)
		in.orders[region] = s.registry.addCounter(start, "shop_orders_total", in.labels(region)...)
		in.revenue[region] = s.registry.addCounter(start, "shop_revenue_dollars_total", in.labels(region)...)
	}

	in.orders[region].value += orders
	in.revenue[region].value = roundTo(in.revenue[region].value+dollars, 100)

	s.ledger.orders.value += orders
	s.ledger.revenue.value = roundTo(s.ledger.revenue.value+dollars, 100)
}

func (in *instance) labels(region string) []string {
	return []string{"job", "shop", "instance", in.name, "region", region}
}

// stop ends all series of the instance.
func (in *instance) stop() {
	for _, byRegion := range []map[string]*series{in.activeUsers, in.orders, in.revenue} {
		for _, s := range byRegion {
			s.state = ending
		}
	}
}
