package backfill

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// A rule whose input is partly deleted still returns results, and a tombstone disappears when its samples are purged. This file
// therefore keeps a list of deletions, so that a recomputation does not replace results that were computed from more samples.

const (
	// deletionsKey is the record with a JSON array of deletions, oldest first.
	deletionsKey = "backfill-deletions/1"
	// The list merges its oldest deletions above this size.
	maxDeletionsBytes = 32 << 10
	// Larger selectors are recorded as matching all series.
	maxDeletedSelectorBytes = 4 << 10
)

// deletion describes deleted samples.
type deletion struct {
	Series string `json:"series"` // see scope.Scope.String
	MinT   int64  `json:"minT"`   // milliseconds, inclusive
	MaxT   int64  `json:"maxT"`
	At     int64  `json:"at,omitempty"` // when they were deleted; earlier releases omit it
}

var deletionsTable = recordtable.JSON[[]deletion](deletionsKey)

// deletions returns the recorded deletions, or nil if their record is invalid.
func (s *Service) deletions() []deletion { return deletionsTable.Get(s.host.Store, deletionsKey).Value }

// RecordDeletion records that the samples of the series that match any of the selectors are deleted between two times.
func (s *Service) RecordDeletion(ctx context.Context, selectors [][]*labels.Matcher, minT, maxT int64) error {
	if len(selectors) == 0 {
		return nil
	}
	now := s.host.Clock.Now().UnixMilli()
	d := deletion{Series: scope.New(selectors[0], selectors[1:]...).String(), MinT: minT, MaxT: min(maxT, now), At: now}
	if len(d.Series) > maxDeletedSelectorBytes {
		d.Series = ""
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := deletionsTable.Update(ctx, s.host.Store, deletionsKey, func(row *recordtable.Row[[]deletion]) (bool, error) {
		row.Value = limitDeletions(append(row.Value, d))
		return true, nil
	})
	return err
}

// limitDeletions makes a list fit in its record, and modifies it. Deletions that do not fit are merged into one
// of all series, because keeping too many results can be corrected, and replacing too many cannot.
func limitDeletions(list []deletion) []deletion {
	for {
		value, _ := json.Marshal(list) // It has only numbers and strings.
		if len(value) <= maxDeletionsBytes {
			return list
		}
		oldest := list[0]
		if len(list) > 1 {
			list = list[1:]
		}
		list[0] = deletion{MinT: min(oldest.MinT, list[0].MinT), MaxT: max(oldest.MaxT, list[0].MaxT), At: list[0].At}
	}
}

// mayAffect reports whether a rule can read any of the deleted series.
func (d *deletion) mayAffect(r *plannedRule) bool {
	deleted, err := scope.FromString(d.Series)
	if err != nil {
		return true
	}
	deleted = deleted.Narrow(r.group.spec.Access.Scope)
	return slices.ContainsFunc(r.selectors, func(selector []*labels.Matcher) bool { return !deleted.Narrow(scope.New(selector)).IsEmpty() })
}

// markDeleted sets the obstacles of the steps at which a rule may have read samples that are now deleted. It keeps other obstacles.
func (b *batch) markDeleted(r *plannedRule, obstacles []obstacle) {
	for _, d := range b.deletions() {
		reads := func(step int) bool {
			t := b.timeOf(step)
			if b.repair != nil && t.UnixMilli() > max(d.At, d.MaxT) { // Live evaluation has not read them either.
				return false
			}
			return t.Add(-r.back).UnixMilli() <= d.MaxT && t.Add(r.ahead).UnixMilli() >= d.MinT
		}
		if b.timeOf(0).Add(-r.back).UnixMilli() > d.MaxT || !d.mayAffect(r) {
			continue
		}
		for step := range obstacles {
			if obstacles[step].reason == noObstacle && reads(step) {
				obstacles[step] = obstacle{reason: inputDeleted}
			}
		}
	}
}

// omitDeletedResults discards the buffered samples that would restore deleted results.
func (b *batch) omitDeletedResults() {
	for _, d := range b.deletions() {
		if d.MaxT < b.timeOf(0).UnixMilli() {
			continue
		}

		deleted, _ := scope.FromString(d.Series) // nil matches all series
		for key, s := range b.series {
			if deleted.Matches(model.LabelsOf(key)) {
				s.retain(func(sample promql.Sample) bool { return sample.T < d.MinT || sample.T > d.MaxT })
			}
		}
	}
}
