package backfill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// The states of a Status. Only Succeeded means that no difference from the result of live evaluation is known.
const (
	Running   = "running"
	Succeeded = "succeeded"
	Partial   = "partial" // it has reached the end, with Status.Warnings
	Failed    = "failed"
	Canceled  = "canceled"
)

const (
	keyPrefix        = "backfill/1/" // of the record keys, followed by the ID.
	progressInterval = time.Second
	progressTimeout  = 30 * time.Second // without progress reports, after which a backfill counts as interrupted
	storeTimeout     = 15 * time.Second
	// The limits apply to each team.
	maxRunning = 10
	maxKept    = 50
)

// Status is the status of a backfill.
type Status struct {
	ID        string    `json:"id"`
	Request   Request   `json:"request"`
	CreatedBy string    `json:"createdBy,omitempty"`
	Team      string    `json:"team,omitempty"`
	Scope     string    `json:"scope,omitempty"` // of the request
	Created   time.Time `json:"created"`
	Updated   time.Time `json:"updated"`
	State     string    `json:"state"`
	Error     string    `json:"error,omitempty"`
	Warnings  []string  `json:"warnings,omitempty"`
	// Definition is a digest of the evaluated rules and their scopes.
	Definition string `json:"definition,omitempty"`

	Rules             int   `json:"rules"` // including those that the selected rules read
	Evaluations       int64 `json:"evaluations"`
	TotalEvaluations  int64 `json:"totalEvaluations"`
	FailedEvaluations int64 `json:"failedEvaluations"`
	SamplesWritten    int64 `json:"samplesWritten"`
	SamplesKept       int64 `json:"samplesKept"` // results that were already stored; in a recomputation, with the same value
	// SamplesReplaced is the number of stored results that a recomputation has replaced, or that a dry run would replace.
	SamplesReplaced int64 `json:"samplesReplaced,omitempty"`
	// SamplesNotRecomputed is the number of stored results that a recomputation has kept because it cannot replace them.
	SamplesNotRecomputed int64 `json:"samplesNotRecomputed,omitempty"`
	// LargeChanges is the number of float results that would change by more than 10%. Only a dry run has it.
	LargeChanges int64 `json:"largeChanges,omitempty"`
	// LargestChange describes the one with the largest relative difference.
	LargestChange string `json:"largestChange,omitempty"`
}

var statusTable = recordtable.JSON[Status](keyPrefix)

// list returns all backfills, newest first.
func (s *Service) list() []Status {
	list := []Status{}
	for _, row := range statusTable.List(s.host.Store) {
		if row.Err != nil {
			continue
		}
		status := row.Value
		if s.isInterrupted(&status) {
			status.State = Failed
			status.Error = errInterrupted.Error()
		}
		list = append(list, status)
	}
	slices.SortFunc(list, func(x, y Status) int { return y.Created.Compare(x.Created) })
	return list
}

// isInterrupted reports whether a running backfill has stopped reporting its progress.
func (s *Service) isInterrupted(status *Status) bool {
	return status.State == Running && s.host.Clock.Now().Sub(status.Updated) > progressTimeout
}

// expiredStatuses returns the deletions that leave space for one more of a team's ended backfills, which are sorted newest
// first. The scope, such as a tenant, that has the most loses its oldest.
func expiredStatuses(ended []Status) (deletions []model.Change) {
	counts := map[string]int{}
	for _, status := range ended {
		counts[status.Scope]++
	}
	for len(ended) >= maxKept {
		oldest := 0
		for i, status := range ended {
			if counts[status.Scope] >= counts[ended[oldest].Scope] {
				oldest = i
			}
		}
		deletions = append(deletions, model.Change{Key: keyPrefix + ended[oldest].ID, Delete: true})
		counts[ended[oldest].Scope]--
		ended = slices.Delete(ended, oldest, oldest+1)
	}
	return deletions
}

// create stores a new status, and deletes old ones of its team.
func (s *Service) create(ctx context.Context, status *Status) error {
	var ended []Status
	running, others := 0, 0
	for _, other := range s.list() {
		if other.Team != status.Team {
			continue
		}
		switch {
		case other.State == Running && other.Scope == status.Scope:
			running++
		case other.State == Running:
			others++
		default:
			ended = append(ended, other)
		}
	}
	if status.Team == "" && status.Scope == "" { // Tenants cannot block the operator.
		others = 0
	}
	if running >= fair.Share(maxRunning, others) {
		return fmt.Errorf("limit of running backfills reached (%d per team or tenant); wait for one to end, or cancel it", maxRunning)
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	status.Updated = s.host.Clock.Now().UTC()
	put, err := statusTable.Put(keyPrefix+status.ID, *status)
	if err != nil {
		return err
	}
	return s.host.Store.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: put.Key}}, Changes: append(expiredStatuses(ended), put)})
}

// update changes the status of a running backfill. It fails with ErrEnded for any other.
func (s *Service) update(ctx context.Context, id string, change func(*Status)) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	status, err := statusTable.Update(ctx, s.host.Store, keyPrefix+id, func(row *recordtable.Row[Status]) (bool, error) {
		if row.Value.State != Running || s.isInterrupted(&row.Value) {
			return false, ErrEnded
		}
		change(&row.Value)
		row.Value.Updated = s.host.Clock.Now().UTC()
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	return &status, nil
}
