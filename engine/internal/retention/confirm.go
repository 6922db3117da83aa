package retention

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// confirmedKey is the record of the latest confirmation.
const confirmedKey = "retention/confirmed"

var confirmedTable = recordtable.JSON[confirmation](confirmedKey)

// ErrNotAgreed means that a reduction cannot be confirmed, because not every member has its settings.
var ErrNotAgreed = errors.New("a reduction of the retention requires that every node is running and has the same retention, retention-rules and retention-bytes")

// confirmation permits the leaders to remove the samples that were overdue under a policy at a time. It permits no change
// of the policy, so it cannot apply to a later reduction.
type confirmation struct {
	Policy policyID `json:"policy"`
	At     int64    `json:"at"` // Unix milliseconds
}

// Reduction describes the deletion that a confirmation causes.
type Reduction struct {
	// ID identifies it. It is empty if there is nothing to confirm.
	ID string `json:"id"`
	// From and To summarize the policy before and after the confirmation. They are equal if only overdue samples or a
	// suspended size limit are waiting.
	From string `json:"from"`
	To   string `json:"to"`
	// Applied reports that the reduction has been confirmed, so that To is in effect.
	Applied bool `json:"applied"`
}

// ConfirmReduction implements engine.DB.ConfirmReduction, except that it deletes no samples.
func (m *Manager) ConfirmReduction(ctx context.Context, id string) (*Reduction, error) {
	peers, err := m.env.Peers().RetentionReports(ctx, false)
	if err != nil {
		return nil, err
	}

	// A confirmation does not replace the agreement, because the other node may have the intended settings.
	record := m.recordedPolicy()
	a := compareSettings(record.policy, m.Settings(), peers)
	if len(a.differing) > 0 || a.reduces() && !a.agreed() {
		return nil, fmt.Errorf("%w; reload, start or remove these nodes: %s", ErrNotAgreed, strings.Join(slices.Concat(a.differing, a.unreachable), ", "))
	}

	overdue := m.Report().Overdue
	for _, r := range peers {
		overdue = overdue || r != nil && r.Overdue
	}
	suspended := m.isSuspended(a.wanted.bytes)

	reduction := &Reduction{From: record.policy.String(), To: a.wanted.String()}
	if record.exists && (a.reduces() || overdue || suspended) {
		reduction.ID = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, record.first.Rev, a.wanted.id)))
	}
	if id == "" {
		return reduction, nil
	}
	if id != reduction.ID {
		return nil, model.ErrConflict
	}

	if err := m.recordConfirmation(ctx, a.wanted, record); err != nil {
		return nil, err
	}
	reduction.Applied = true
	m.env.Logger.Warn("a reduction of the retention was confirmed", "from", reduction.From, "to", reduction.To)
	return reduction, nil
}

// recordConfirmation puts a policy into effect, including its size limit and for the samples that are overdue now.
func (m *Manager) recordConfirmation(ctx context.Context, p *Policy, old *policyRecord) error {
	now := m.env.Ages.Now(m.env.Clock.Now())
	confirmed, err := confirmedTable.Put(confirmedKey, confirmation{Policy: p.id, At: now.UnixMilli()})
	if err != nil {
		return err
	}

	return m.recordPolicy(ctx, p, old, confirmed, model.Change{Key: unconfirmedKey, Delete: true}, model.Change{Key: SuspendedKey, Delete: true})
}
