package exec

import (
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/shard/model"
)

// matchErrors finds the error that the Prometheus engine reports for a join, which is the first one of the
// earliest step. The series arrive in the order in which that engine visits them within a step.
type matchErrors struct {
	// duplicates has the first two series of the one side that share a match group, by step. They are an
	// error only if the many side has any series at that step.
	duplicates map[int]duplicate
	steps      []int // the keys of duplicates, sorted

	err   error // the first error so far
	step  int
	phase matchPhase
}

// missingLabels restarts the evaluation with evaluation.keepsLabels set.
const missingLabels reason = "the labels of duplicate series"

// duplicate is two series without their values.
type duplicate [2]series

// matchPhase orders the errors within a step.
type matchPhase int

const (
	indexingOneSide matchPhase = iota
	matchingSeries
	checkingResult
)

// precedes reports whether an error at a step, which may be noStep, would be the first so far.
func (m *matchErrors) precedes(step int, phase matchPhase) bool {
	return step != noStep && (m.err == nil || step < m.step || step == m.step && phase < m.phase)
}

func (m *matchErrors) add(step int, phase matchPhase, err error) {
	if m.precedes(step, phase) {
		m.err = err
		m.step = step
		m.phase = phase
	}
}

// removeDuplicates records the steps at which s and another series of its group both have a value, and
// removes those values from s. No result can depend on them.
func (j *join) removeDuplicates(g *matchGroup, s *series) error {
	bytes := 0
	for i, v := range s.vals {
		step := s.from + i
		if isAbsent(v) || !g.present.has(step) {
			continue
		}
		s.vals[i] = absent
		if _, known := j.errors.duplicates[step]; known {
			continue
		}
		if j.errors.duplicates == nil {
			j.errors.duplicates = map[int]duplicate{}
		}
		other := slices.IndexFunc(g.ones, func(x series) bool { return !isAbsent(x.at(step)) })
		j.errors.duplicates[step] = duplicate{g.ones[other].identity(), s.identity()}
		bytes += 2 * groupBytes
	}
	s.trim()
	if bytes == 0 {
		return nil
	}
	return j.ev.charge(bytes + len(s.encoded()))
}

// sortSteps must be called after the last series of the one side.
func (m *matchErrors) sortSteps() {
	if len(m.duplicates) > 0 {
		m.steps = slices.Sorted(maps.Keys(m.duplicates))
	}
}

// checkDuplicates records an error if the one side has duplicates at a step of s, a series of the many side.
func (j *join) checkDuplicates(s *series) {
	first, _ := slices.BinarySearch(j.errors.steps, s.from)
	for _, step := range j.errors.steps[first:] {
		if step >= s.to() || !j.errors.precedes(step, indexingOneSide) {
			return
		}
		if !isAbsent(s.at(step)) {
			j.errors.add(step, indexingOneSide, j.duplicateError(j.errors.duplicates[step]))
			return
		}
	}
}

func (j *join) duplicateError(d duplicate) error {
	if j.droppedLabels {
		return missingLabels
	}
	side := "right"
	if j.swap {
		side = "left"
	}
	group := model.KeyLabels(j.signature.by.key(nil, &d[0]))
	a, b := d[0].labels().String(), d[1].labels().String()
	return failure{fmt.Errorf("found duplicate series for the match group %s on the %s hand-side of the operation: [%s, %s]"+
		";many-to-many matching not allowed: matching labels must be unique on one side", group, side, min(a, b), max(a, b))}
}

// checkMatch records the steps at which two series match, and an error if an earlier pair has the same
// result at one of them. That does not depend on the outcome of a comparison. result is
// the fingerprint of the result, and j.signature has theirs.
func (j *join) checkMatch(g *matchGroup, result uint64, many, one *series) {
	switch {
	case j.e.VectorMatching.Card == parser.CardOneToOne:
		j.errors.add(g.matched.add(many.from, many.vals, one.vals), matchingSeries, errImplicitGroup)
	case j.dropsSignature:
		pair := combineFingerprints(j.signature.last, result)
		j.errors.add(j.seen.add(pair, many.from, many.vals, one.vals), matchingSeries, errAmbiguous)
	default:
		j.errors.add(j.seen.add(result, many.from, many.vals, one.vals), matchingSeries, errAmbiguous)
	}
	if j.dropsSignature {
		j.errors.add(j.seen.add(result, many.from, many.vals, one.vals), checkingResult, errSameLabels)
	}
}

// finalError returns the error of the join, if any, after the last series of the many side.
func (j *join) finalError() error {
	undecided := len(j.errors.steps) > 0 && j.errors.precedes(j.errors.steps[0], indexingOneSide)
	if sel := j.narrowing.streamed.sel; undecided && sel != nil && len(sel.addedMatchers()) > 0 {
		return omittedSeries // one of them may have a value at that step
	}
	return j.errors.err
}
