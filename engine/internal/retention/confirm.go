package retention

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// An admin can confirm that a reduction is intended, before or during its grace period. That determines only how the
// period is reported: no decision about the policy reads a confirmation.
const (
	// ConfirmationKey is the record of the latest confirmation. A standby receives it, so it is in a namespace that
	// earlier releases mirror too.
	ConfirmationKey = "alerts/retention-confirmation"
	// ConfirmedPeriodsKey is the record of the grace periods that have used a confirmation. Each side of a standby pair
	// has its own.
	ConfirmedPeriodsKey = "retention/confirmed-periods"

	// confirmationLifetime is how long after a confirmation its grace period may begin.
	confirmationLifetime = 24 * time.Hour
)

var (
	confirmationTable     = recordtable.JSON[confirmation](ConfirmationKey)
	confirmedPeriodsTable = recordtable.JSON[confirmedPeriods](ConfirmedPeriodsKey)
)

// reduction identifies a change of the policy.
type reduction struct {
	// From and To omit the size limit, which can differ between the sides of a standby pair.
	From policyID `json:"from"`
	To   policyID `json:"to"`
	// Limit is the new size limit if it is lowered, and otherwise 0.
	Limit int64 `json:"limit,omitempty"`
}

func reductionOf(from, to *Policy) reduction {
	r := reduction{From: from.id, To: to.id}
	r.From.Bytes = 0
	r.To.Bytes = 0
	if larger(from.bytes, to.bytes) != to.bytes {
		r.Limit = to.bytes
	}
	return r
}

// periodKind distinguishes the grace periods that can run concurrently.
type periodKind string

const (
	policyPeriod     periodKind = "policy"     // see GraceKey
	suspensionPeriod periodKind = "suspension" // see SuspendedKey; its reduction has only a Limit
)

// period is the grace period of a reduction.
type period struct {
	Reduction reduction `json:"reduction"`
	Since     int64     `json:"since"` // Unix milliseconds
}

// confirmation is an admin's statement that a reduction is intended. The zero value confirms nothing.
type confirmation struct {
	Reduction reduction `json:"reduction"`
	At        int64     `json:"at"` // Unix milliseconds
}

// confirmedPeriods has the last period of each kind that was confirmed.
type confirmedPeriods map[periodKind]confirmedPeriod

type confirmedPeriod struct {
	Period period       `json:"period"`
	By     confirmation `json:"by"`
}

// confirms reports whether a period is confirmed. A confirmation applies to only one period of each kind, so a reduction
// that is canceled or undone and then repeated requires another one.
func (c confirmation) confirms(kind periodKind, p period, used confirmedPeriods) bool {
	if used[kind].Period == p {
		return true
	}

	expired := p.Since > c.At+confirmationLifetime.Milliseconds()
	if expired || used[kind].By == c {
		return false
	}

	// If the nodes set different size limits, the largest one is recorded.
	seen, actual := c.Reduction, p.Reduction
	limitCovered := actual.Limit == 0 || 0 < seen.Limit && seen.Limit <= actual.Limit
	sameAges := seen.From == actual.From && seen.To == actual.To
	return limitCovered && (sameAges || kind == suspensionPeriod)
}

// notePeriods publishes the running grace periods, and records those that use the confirmation.
func (m *Manager) notePeriods(ctx context.Context, d *policyDecision) {
	running := map[periodKind]period{}
	if next := d.announced(); next != nil && next.id == d.grace.Policy {
		running[policyPeriod] = period{reductionOf(d.policy, next), d.grace.Since}
	}
	if s, _ := m.suspension(); s.Grace != (gracePeriod{}) {
		running[suspensionPeriod] = period{reduction{Limit: s.Grace.Policy.Bytes}, s.Grace.Since}
	}
	m.periods.Store(&running)

	m.recordUse(ctx, confirmationTable.Get(m.env.Records, ConfirmationKey).Value, running)
}

// recordUse records the running periods to which a confirmation applies.
func (m *Manager) recordUse(ctx context.Context, c confirmation, running map[periodKind]period) {
	recorded := confirmedPeriodsTable.Get(m.env.Records, ConfirmedPeriodsKey)
	used := confirmedPeriods{}
	maps.Copy(used, recorded.Value)
	for kind, p := range running {
		// A repeated confirmation of a running period is used up too.
		if c.confirms(kind, p, nil) && c.confirms(kind, p, used) {
			used[kind] = confirmedPeriod{p, c}
		}
	}
	if maps.Equal(used, recorded.Value) {
		return
	}

	put, _ := confirmedPeriodsTable.Put(ConfirmedPeriodsKey, used) // It has only numbers and strings.
	change := &model.RecordChange{Guards: []model.Guard{{Key: ConfirmedPeriodsKey, Rev: recorded.Rev}}, Changes: []model.Change{put}}
	if err := m.env.ChangeUrgently(ctx, change); err != nil {
		m.warnUnlessConflict(ctx, "failed to record that a grace period of the retention is confirmed", err)
	}
}

// Confirmed implements engine.DB.RetentionConfirmed.
func (m *Manager) Confirmed() bool {
	running := m.periods.Load()
	if running == nil {
		return false
	}

	c := confirmationTable.Get(m.env.Records, ConfirmationKey).Value
	used := confirmedPeriodsTable.Get(m.env.Records, ConfirmedPeriodsKey).Value
	for kind, p := range *running {
		if !c.confirms(kind, p, used) {
			return false
		}
	}
	return true
}

// Reduction describes a change of the policy that an admin can confirm.
type Reduction struct {
	// ID identifies the change. It is empty if the settings delete no more than the recorded policy, and no grace period
	// is running for them.
	ID string `json:"id"`
	// From and To summarize the policy before and after the change.
	From string `json:"from"`
	To   string `json:"to"`
	// ValidUntil is the time by which the grace period must begin. It is zero unless the change was confirmed.
	ValidUntil time.Time `json:"validUntil,omitzero"`
	// OlderNodes are the members whose release ignores confirmations.
	OlderNodes []string `json:"olderNodes,omitempty"`
}

// ConfirmReduction implements engine.DB.ConfirmRetention for valid settings.
func (m *Manager) ConfirmReduction(ctx context.Context, s Settings, id string) (*Reduction, error) {
	peers, err := m.peerReports(ctx, false)
	if err != nil {
		return nil, err
	}

	r, described := m.describeReduction(s)
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		if report := peers[name]; report != nil && !report.Confirms {
			described.OlderNodes = append(described.OlderNodes, name)
		}
	}
	if id == "" {
		return described, nil
	}
	if id != described.ID {
		return nil, model.ErrConflict
	}

	now := m.env.Ages.Latest()
	c := confirmation{r, now.UnixMilli()}
	put, _ := confirmationTable.Put(ConfirmationKey, c) // It has only numbers and strings.
	if err := m.env.ChangeUrgently(ctx, &model.RecordChange{Changes: []model.Change{put}}); err != nil {
		return nil, err
	}
	if running := m.periods.Load(); running != nil {
		m.recordUse(ctx, c, *running)
	}

	described.ValidUntil = now.Add(confirmationLifetime).UTC().Truncate(time.Second)
	m.env.Logger.Info("an admin has confirmed a reduction of the retention", "from", described.From, "to", described.To)
	return described, nil
}

// describeReduction returns the change that follows if every member has the settings s.
func (m *Manager) describeReduction(s Settings) (reduction, *Reduction) {
	recorded := m.Policy()
	to := recorded.with(s)
	described := &Reduction{From: recorded.String(), To: to.String()}

	// The parts of a change that keep more are recorded before its grace period begins.
	from := compareSettings(recorded, s, nil).extended
	r := reductionOf(from, to)
	if suspension, _ := m.suspension(); suspension.isLoweredBy(to.bytes) {
		r.Limit = to.bytes
	}

	// Unchanged settings have a grace period if much data is overdue.
	grace := graceTable.Get(m.env.Records, GraceKey).Value
	overdue := grace.Policy == recorded.id && m.env.Ages.Latest().Before(grace.end())

	if overdue || r.Limit > 0 || !to.keepsAllOf(from) {
		described.ID = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, r)))
	}
	return r, described
}
