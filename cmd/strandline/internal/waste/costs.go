package waste

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/fanout"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
)

// measurementWait is how long a request waits for a measurement, which continues afterwards.
const measurementWait = 3 * time.Second

// nodeCosts is the result of measuring the shards that a node leads.
type nodeCosts struct {
	engine.MetricUsage
	Error string `json:"error,omitempty"`
}

type measurement struct {
	done     chan struct{} // closed when costs and expires are set
	costs    *nodeCosts
	expires  time.Time
	previous *nodeCosts // the result to report until done; guarded by Service.mu
}

// localCosts returns a recent measurement. It reads the index of every block, so only one runs at a time, and
// a slow one is reused.
func (s *Service) localCosts(ctx context.Context) *nodeCosts {
	m, previous := s.currentMeasurement()
	ctx, cancel := context.WithTimeout(ctx, measurementWait)
	defer cancel()
	select {
	case <-m.done:
		return m.costs
	case <-ctx.Done():
		return previous
	}
}

// currentMeasurement starts a measurement if the latest one has expired.
func (s *Service) currentMeasurement() (_ *measurement, previous *nodeCosts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous = &nodeCosts{Error: "they are still being measured; retry later"}
	if m := s.mu.measurement; m != nil {
		select {
		case <-m.done:
			if m.previous = nil; time.Now().Before(m.expires) {
				return m, m.costs
			} else if time.Since(m.expires) < time.Hour {
				previous = m.costs
			}
		default:
			return m, m.previous
		}
	}
	m := &measurement{done: make(chan struct{}), previous: previous}
	if s.mu.measurement = m; s.ctx.Err() == nil {
		s.tasks.Go(func() {
			defer close(m.done)
			start := time.Now()
			if u, err := s.o.Storage.UsageByMetric(s.ctx); err != nil {
				m.costs = &nodeCosts{Error: err.Error()}
			} else {
				m.costs = &nodeCosts{MetricUsage: *u}
			}
			m.expires = time.Now().Add(min(pauseFactor*time.Since(start), time.Hour))
		})
	}
	return m, previous
}

// Costs implements api.Waste.
func (s *Service) Costs(ctx context.Context) (map[string]api.Cost, []string) {
	local := make(chan *nodeCosts, 1)
	go func() { local <- s.localCosts(ctx) }()
	nodes, errs := fanout.Ask[nodeCosts](ctx, s.o.Cluster, pathCosts, peerTimeout)
	for node, err := range errs {
		nodes[node] = nodeCosts{Error: err.Error()}
	}
	nodes[""] = *<-local
	return sumCosts(nodes)
}

// sumCosts adds up the costs by node, where the empty name is this node.
func sumCosts(nodes map[string]nodeCosts) (costs map[string]api.Cost, warnings []string) {
	costs = map[string]api.Cost{}
	var led []int
	shards := 0
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		node, who := nodes[name], "node "+name
		if name == "" {
			who = "this node"
		}
		if node.Error != "" {
			warnings = append(warnings, fmt.Sprintf("the costs omit any shards that %s leads: %s", who, node.Error))
		}
		led, shards = append(led, node.Led...), max(shards, node.Shards)
		for metric, u := range node.Metrics {
			c := costs[metric]
			costs[metric] = api.Cost{Series: c.Series + u.Series, SamplesPerDay: c.SamplesPerDay + int64(math.Round(u.SamplesPerSecond*86400)), Bytes: c.Bytes + u.Bytes}
		}
	}
	slices.Sort(led)
	switch {
	case shards > 0 && len(led) == shards && len(slices.Compact(led)) == shards:
		return costs, nil // A node that is missing leads no shards.
	case warnings == nil:
		warnings = append(warnings, "the costs omit or repeat shards, because a shard has no leader or its leader has changed; retry later")
	}
	return costs, warnings
}
