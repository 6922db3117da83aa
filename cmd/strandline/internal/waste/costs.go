package waste

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/httpjson"
)

// measurementWait is how long a request waits for a measurement, which continues afterwards.
const measurementWait = 3 * time.Second

// nodeCosts is the result of measuring the shards that a node leads.
type nodeCosts struct {
	engine.MetricUsage
	Error string `json:"error,omitempty"`
}

// localCosts returns a recent measurement. It reads the index of every block, so only one runs at a time, and
// a slow one is reused.
func (s *Service) localCosts(ctx context.Context) *nodeCosts {
	s.mu.Lock()
	if !s.mu.measuring && !time.Now().Before(s.mu.expires) && s.ctx.Err() == nil {
		s.mu.measuring, s.mu.measured = true, make(chan struct{})
		s.tasks.Go(s.measure)
	}
	measured := s.mu.measured
	s.mu.Unlock()
	select {
	case <-measured:
	case <-time.After(measurementWait):
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.mu.expires) > time.Hour {
		return &nodeCosts{Error: "they are still being measured; retry later"}
	}
	return s.mu.costs
}

func (s *Service) measure() {
	start, costs := time.Now(), &nodeCosts{}
	if u, err := s.o.Storage.UsageByMetric(s.ctx); err != nil {
		costs.Error = err.Error()
	} else {
		costs.MetricUsage = *u
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.measuring, s.mu.costs, s.mu.expires = false, costs, time.Now().Add(min(pauseFactor*time.Since(start), time.Hour))
	close(s.mu.measured)
}

// Costs returns the cost of each metric in the whole cluster, with warnings if it is incomplete.
func (s *Service) Costs(ctx context.Context) (map[string]Cost, []string) {
	local := make(chan *nodeCosts, 1)
	go func() { local <- s.localCosts(ctx) }()
	nodes, errs := callCosts.OnOthers(ctx, s.o.Node, httpjson.NoQuery{})
	for node, err := range errs {
		nodes[node] = nodeCosts{Error: err.Error()}
	}
	nodes[""] = *<-local
	return sumCosts(nodes)
}

// sumCosts adds up the costs by node, where the empty name is this node.
func sumCosts(nodes map[string]nodeCosts) (costs map[string]Cost, warnings []string) {
	costs = map[string]Cost{}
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
			costs[metric] = Cost{Series: c.Series + u.Series, SamplesPerDay: c.SamplesPerDay + int64(math.Round(u.SamplesPerSecond*86400)), Bytes: c.Bytes + u.Bytes}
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
