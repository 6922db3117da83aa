package changes

import (
	"unsafe"

	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxGroups limits the memory per metric. All further series form one group.
	maxGroups = 10_000
	// mapEntryBytes approximates the overhead of an entry in a map.
	mapEntryBytes = 48
)

// metricScan collects the series of one metric.
type metricScan struct {
	name      string
	grid      *grid
	ranking   *ranking
	pods      *podTracker
	targets   *targetTracker
	memory    budget.Meter
	firstStep int // in which any series has a value
	members   int // of all groups

	groups []*peerGroup // in the order of their first series, so that ties are resolved reproducibly
	byKey  map[groupKey]*peerGroup
}

type groupKey struct {
	peers     uint64
	isAverage bool // a native histogram is in two groups
}

// add ranks a signal of a series, and adds it to its group of peers.
func (m *metricScan) add(id *identity, s *signal) error {
	if s.first < 0 {
		return nil
	}
	m.firstStep = min(m.firstStep, s.first)
	if err := m.targets.add(id, s); err != nil {
		return err
	}
	if max(s.score, s.ramp.score) >= minScore {
		if err := m.ranking.add(s.finding(m.grid, id.key)); err != nil {
			return err
		}
	}

	group, err := m.groupOf(id, s)
	if err != nil {
		return err
	}
	if !s.isPermanent && group.churn == nil {
		if err := m.memory.Add(churnBytes(id.key)); err != nil {
			return err
		}
		group.churn = &churn{}
	}
	group.add(m.grid, id.key, s)
	if !s.isPermanent && m.ranking.isPerSeries {
		if err := m.addMember(group.churn, id.key, s); err != nil {
			return err
		}
	}
	if group.isPod && group.isCounted {
		return m.pods.add(id, s)
	}
	return nil
}

// finding describes how a series differs from its own baseline.
func (s *signal) finding(g *grid, key []byte) *finding {
	f := &finding{key: key, measure: s.measure, values: s.values, series: 1}
	if r := s.ramp; r.score > s.score {
		f.before = r.from
		f.during = r.to
		f.rampEnd = r.end
		f.pattern = r.pattern(g)
		f.score = r.score
		return f
	}

	f.before = s.usual.level
	f.during, _ = mean(g.selection(&s.values))
	f.pattern = s.scores
	f.score = s.score
	return f
}

func (m *metricScan) groupOf(id *identity, s *signal) (*peerGroup, error) {
	key := groupKey{id.peers, s.measure == measureAverage}
	if len(m.groups) >= maxGroups && m.byKey[key] == nil {
		key.peers = 0
	}
	if group := m.byKey[key]; group != nil {
		return group, nil
	}
	group := &peerGroup{workload: id.workload, isPod: id.pod != 0, isCounted: !key.isAverage && !id.isQuantile}
	m.byKey[key] = group
	m.groups = append(m.groups, group)
	return group, m.memory.Add(int(unsafe.Sizeof(*group)) + mapEntryBytes)
}

// finish scores the series that appeared or ended, and releases the memory. All series must have been added.
func (m *metricScan) finish() error {
	defer m.memory.ReleaseTo(0)
	ordinary := ordinaryChurnOf(m.groups, m.firstStep)
	for _, group := range m.groups {
		for _, f := range group.findings(m.grid, ordinary) {
			f.isChurn = true
			for _, part := range group.churn.split(f) {
				if err := m.targets.rank(part, m.ranking); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
