package changes

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"unsafe"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxTargets and maxArrivals limit the memory of a targetTracker. Further targets are not recognized as new.
	maxTargets  = 50_000
	maxArrivals = 10_000
	// minTargetMetrics is the number of new metrics from which the new targets of a job are summarized.
	minTargetMetrics = 3
	// maxNewTargetScore places new targets below the series that have changed.
	maxNewTargetScore = 0.3
)

// targetTracker recognizes the series that are new only because their target is, and ranks them as one change per job.
// Whether a target is new is known only after all metrics have been read, so it holds their findings until then.
type targetTracker struct {
	grid     *grid
	targets  map[uint64]*targetState // by identity.target
	arrivals map[arrivalKey]*arrival
	memory   budget.Meter
}

type targetState struct {
	job, workload       uint64
	firstStep, lastStep int // in which any series has a value
}

// arrival is the best finding about the new series of a metric in a target that may be new.
type arrival struct {
	finding
	target *targetState
}

type arrivalKey struct {
	target   uint64
	family   string
	evidence evidence
}

// evidence is what a finding shows about a new series, in ascending order of interest.
type evidence uint8

const (
	evidenceOfPresence evidence = iota // only that it exists
	evidenceOfLevel                    // it differs from its peers
	evidenceOfOutcome                  // it counts an outcome, such as an error code, that its workload did not have
)

// add includes a series.
func (t *targetTracker) add(id *identity, s *signal) error {
	if state := t.targets[id.target]; state != nil {
		state.firstStep = min(state.firstStep, s.first)
		state.lastStep = max(state.lastStep, s.last)
		return nil
	}
	if id.target == 0 || len(t.targets) >= maxTargets {
		return nil
	}

	t.targets[id.target] = &targetState{job: id.job, workload: id.workload, firstStep: s.first, lastStep: s.last}
	return t.memory.Add(int(unsafe.Sizeof(targetState{})) + mapEntryBytes)
}

// explains reports whether the start of the target accounts for a series that appeared in a step.
func (s *targetState) explains(firstStep int) bool {
	return s.firstStep > 0 && (firstStep <= s.firstStep+settleSteps || !hasHistory(s.firstStep))
}

// rank passes a finding about series that appeared or ended to r, unless their target may be new.
func (t *targetTracker) rank(f *finding, r *ranking) error {
	if f.score < minScore || f.appearedAt == 0 || r.isPerSeries {
		return r.add(f)
	}
	id := new(identifier).identify(f.key)
	target := t.targets[id.target]
	if target == nil || !target.explains(f.appearedAt) {
		return r.add(f)
	}

	key := arrivalKey{target: id.target, family: familyOf(string(id.name))}
	switch {
	case f.isNewToWorkload && id.hasOutcome:
		key.evidence = evidenceOfOutcome
	case f.isFromPeers:
		key.evidence = evidenceOfLevel
	}

	held := t.arrivals[key]
	if held == nil {
		if len(t.arrivals) >= maxArrivals {
			f.score = min(f.score, maxNewTargetScore)
			return r.add(f)
		}
		if err := t.memory.Add(findingBytes(key.family, f)); err != nil {
			return err
		}
		held = &arrival{target: target}
		t.arrivals[key] = held
	}
	held.merge(f)
	return nil
}

// finish ranks the findings that have been held. All series must have been added.
func (t *targetTracker) finish(r *ranking) error {
	// A target that replaces another one continues its workload, so its differences are changes.
	isReplaced := map[uint64]bool{}
	for _, target := range t.targets {
		if target.lastStep >= baselineSteps && target.lastStep < t.grid.size()-1 && hasHistory(target.firstStep) {
			isReplaced[target.workload] = true
		}
	}

	byLabels := func(a, b arrivalKey) int {
		return cmp.Or(model.CompareKeys(t.arrivals[a].key, t.arrivals[b].key), cmp.Compare(a.evidence, b.evidence))
	}
	byJob := map[uint64][]arrivalKey{}
	for _, key := range slices.SortedFunc(maps.Keys(t.arrivals), byLabels) {
		a := t.arrivals[key]
		if a.target.explains(a.appearedAt) && !isReplaced[a.target.workload] {
			byJob[a.target.job] = append(byJob[a.target.job], key)
		} else if err := r.add(&a.finding); err != nil {
			return err
		}
	}

	for _, job := range slices.Sorted(maps.Keys(byJob)) {
		if err := t.rankJob(byJob[job], r); err != nil {
			return err
		}
	}
	return nil
}

// rankJob ranks the new targets of a job: one row for their presence, and one for their most notable difference from the others.
func (t *targetTracker) rankJob(keys []arrivalKey, r *ranking) error {
	families := map[string]bool{}
	for _, key := range keys {
		families[key.family] = true
	}
	if len(families) < minTargetMetrics {
		for _, key := range keys {
			if err := r.add(&t.arrivals[key].finding); err != nil {
				return err
			}
		}
		return nil
	}

	notable := slices.MaxFunc(keys, func(a, b arrivalKey) int {
		return cmp.Or(cmp.Compare(a.evidence, b.evidence), cmp.Compare(t.arrivals[a].score, t.arrivals[b].score))
	})
	if notable.evidence != evidenceOfPresence {
		if err := r.add(&t.arrivals[notable].finding); err != nil {
			return err
		}
	}

	summary := t.arrivals[slices.MaxFunc(keys, func(a, b arrivalKey) int {
		return cmp.Compare(t.arrivals[a].fitnessAsSummary(), t.arrivals[b].fitnessAsSummary())
	})].finding
	summary.score = min(summary.score, maxNewTargetScore)
	summary.newMetrics = len(families)
	r.summaries = append(r.summaries, &summary)
	return nil
}

// fitnessAsSummary prefers the number of up series, and then that of any series, to a value.
func (a *arrival) fitnessAsSummary() float64 {
	fitness := a.score
	if a.measure == measureSeries {
		fitness++
	}
	if bytes.Equal(model.KeyValue(a.key, commonmodel.MetricNameLabel), []byte("up")) {
		fitness++
	}
	return fitness
}
