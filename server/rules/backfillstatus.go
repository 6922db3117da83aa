package rules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/shard/model"
)

// The states of a Backfill. Only BackfillSucceeded means that the result equals that of live evaluation.
const (
	BackfillRunning   = "running"
	BackfillSucceeded = "succeeded"
	BackfillPartial   = "partial" // it has reached the end, with Backfill.Warnings
	BackfillFailed    = "failed"
	BackfillCanceled  = "canceled"
)

const (
	backfillPrefix   = "backfill/1/" // of the record keys, followed by the ID. The value is a Backfill in JSON.
	progressInterval = time.Second
	progressTimeout  = 30 * time.Second // without progress reports, after which a backfill counts as interrupted
	// The limits apply to each team.
	maxRunningBackfills = 10
	maxKeptBackfills    = 50
)

// BackfillRequest selects recording rules and a time range. Empty fields match all rules.
type BackfillRequest struct {
	Rule  string `json:"rule,omitempty"` // the recorded metric
	Group string `json:"group,omitempty"`
	File  string `json:"file,omitempty"` // or namespace, as in /api/v1/rules
	SLO   string `json:"slo,omitempty"`
	// Team is required if the rules of several teams match. "" selects the rules that have no team.
	Team *string `json:"team,omitempty"`
	// Labels must be labels of the rule. They distinguish SLOs of one team that have the same name.
	Labels map[string]string `json:"labels,omitempty"`
	Start  time.Time         `json:"start"`
	End    time.Time         `json:"end,omitzero"` // default and maximum: now
}

const (
	// SLOFile is the GroupSpec.File of the groups that are generated for SLOs.
	SLOFile = "slo"
	// SLOTeamLabel is the label with the team of a stored SLO. It gives each team its own names.
	SLOTeamLabel = "slo_team"
)

// Backfill is the status of a backfill.
type Backfill struct {
	ID        string          `json:"id"`
	Request   BackfillRequest `json:"request"`
	CreatedBy string          `json:"createdBy,omitempty"`
	Team      string          `json:"team,omitempty"`
	Scope     string          `json:"scope,omitempty"` // of the request
	Created   time.Time       `json:"created"`
	Updated   time.Time       `json:"updated"`
	State     string          `json:"state"`
	Error     string          `json:"error,omitempty"`
	Warnings  []string        `json:"warnings,omitempty"`

	Rules             int   `json:"rules"` // including those that the selected rules read
	Evaluations       int64 `json:"evaluations"`
	TotalEvaluations  int64 `json:"totalEvaluations"`
	FailedEvaluations int64 `json:"failedEvaluations"`
	SamplesWritten    int64 `json:"samplesWritten"`
	SamplesKept       int64 `json:"samplesKept"` // results that were already stored

	revision uint64 // of the record
}

// list returns the backfills whose IDs start with prefix, newest first.
func (b *Backfills) list(prefix string) []Backfill {
	list := []Backfill{}
	for _, record := range b.catalog.o.Store.Records(backfillPrefix + prefix) {
		s := Backfill{revision: record.Rev}
		if json.Unmarshal(record.Value, &s) != nil {
			continue
		}
		if s.State == BackfillRunning && b.o.Clock.Now().Sub(s.Updated) > progressTimeout {
			s.State, s.Error = BackfillFailed, errInterrupted.Error()
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(x, y Backfill) int { return y.Created.Compare(x.Created) })
	return list
}

// put stores a status together with other changes, if its record still has the revision.
func (b *Backfills) put(ctx context.Context, s *Backfill, revision uint64, more []model.Change) error {
	s.Updated = b.o.Clock.Now().UTC()
	value, err := json.Marshal(s)
	if err != nil {
		return err
	}
	key := backfillPrefix + s.ID
	return b.catalog.o.Store.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: key, Rev: revision}}, Changes: append(more, model.Change{Key: key, Value: value})})
}

// create stores a new status, and deletes the oldest ones of its team.
func (b *Backfills) create(ctx context.Context, s *Backfill) error {
	var expired []model.Change
	running, others, ended := 0, 0, 0
	for _, other := range b.list("") {
		if other.Team != s.Team {
			continue
		}
		switch {
		case other.State == BackfillRunning && other.Scope == s.Scope:
			running++
		case other.State == BackfillRunning:
			others++
		default:
			ended++
			if ended >= maxKeptBackfills {
				expired = append(expired, model.Change{Key: backfillPrefix + other.ID, Delete: true})
			}
		}
	}
	if s.Team == "" && s.Scope == "" { // Tenants cannot block the operator.
		others = 0
	}
	if running >= fair.Share(maxRunningBackfills, others) {
		return fmt.Errorf("limit of running backfills reached (%d per team or tenant); wait for one to end, or cancel it", maxRunningBackfills)
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return b.put(ctx, s, 0, expired)
}

// update changes the status of a running backfill. It fails with errBackfillEnded for any other.
func (b *Backfills) update(ctx context.Context, id string, change func(*Backfill)) (*Backfill, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for {
		list := b.list(id)
		if len(list) != 1 || list[0].State != BackfillRunning {
			return nil, errBackfillEnded
		}
		s, revision := &list[0], list[0].revision
		change(s)
		if err := b.put(ctx, s, revision, nil); !errors.Is(err, model.ErrConflict) || ctx.Err() != nil {
			return s, err
		}
	}
}
