package rules

import (
	"context"
	"fmt"
	"sync"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Health says how a rule's last evaluation went.
type Health string

// The healths, in Prometheus' words.
const (
	HealthUnknown Health = "unknown"
	HealthGood    Health = "ok"
	HealthBad     Health = "err"
)

// rule is one rule of a running group. Only its group changes it, but other goroutines can read its outcome and alerts.
type rule struct {
	spec         *Spec
	wrote        output.Set        // by the last evaluation
	charge       *statepool.Charge // for alerts and wrote; nil means no limit
	reserve      model.Reserve     // for the series that it creates beyond the series limits
	wasQuick     bool              // the last evaluation; see ruleSlots
	lastDuration time.Duration     // of the last evaluation, without its write

	// These are for a recording rule.
	recordingIndex int // among the recording rules of its group
	resumption     evidence.Resumption
	awaitsInput    bool // the last evaluation has lacked input because of an outage

	// These are for an alerting rule.
	alerts    *Alerts        // nil for a recording rule
	id        string         // in the checkpoint
	queriedAt time.Time      // the slot of the last iteration; zero if its query has failed
	outbox    *outbox.Outbox // nil if the rule has no webhook
	continued bool           // a subscription has restored its alerts from outbox
	// lacksStartTimes means that the restored alerts must still be completed from ALERTS_FOR_STATE.
	lacksStartTimes bool

	mu struct {
		sync.Mutex
		last outcome
	}
}

// outcome is what is known of a rule's last evaluation.
type outcome struct {
	health Health
	err    error
	took   time.Duration
	at     time.Time // zero: never
	// invalid means that the rule failed for a reason other than an outage, so its alerts are allowed to expire.
	invalid bool
	notes
}

// notes are the annotations about downsampled data of a rule's query. EngineQuery stores them in the
// *notes that its context has under notesKey.
type notes struct{ warnings, infos []string }

type notesKey struct{}

func newRule(s *Spec, env *Environment) *rule {
	r := &rule{spec: s}
	r.mu.last.health = HealthUnknown
	if s.Alerting {
		r.alerts = NewAlerts(s, env)
	}
	return r
}

func (r *rule) outcome() outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.last
}

func (r *rule) setOutcome(o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.last = o
}

func (r *rule) state() State {
	s := r.alerts.state()
	if s == Inactive && r.outcome().at.IsZero() {
		return Unknown
	}
	return s
}

// record evaluates a recording rule at t.
func (r *rule) record(ctx context.Context, query QueryFunc, t time.Time, limit int) (*output.Results, error) {
	v, err := query(context.WithValue(ctx, nameKey{}, r.spec.Name), r.spec.expression(ctx), t)
	if err != nil {
		return nil, err
	}
	memory := budget.Meter{Read: budget.Of(ctx)}
	for i := range v {
		v[i].T = t.UnixMilli()
		if err := memory.Add(output.SampleBytes(v[i])); err != nil {
			return nil, err
		}
	}
	lb := labels.NewBuilder(labels.EmptyLabels())
	access := auth.AccessIn(ctx)
	matched, err := r.wrote.Match(v, access, func(input labels.Labels) (labels.Labels, error) {
		lb.Reset(input)
		lb.Set(commonmodel.MetricNameLabel, r.spec.Name)
		r.spec.Labels.Range(func(l labels.Label) { lb.Set(l.Name, l.Value) })
		if err := access.Confine(lb); err != nil {
			return labels.EmptyLabels(), err
		}
		ls := lb.Labels()
		return ls, memory.Add(max(output.LabelBytes(ls), output.LabelBytes(input)))
	})
	if err != nil {
		return nil, err
	}
	if matched.HasDuplicates() {
		return nil, ErrDuplicate
	}
	if limit > 0 && len(v) > limit {
		return nil, fmt.Errorf("%w of %d with %d series", ErrLimit, limit, len(v))
	}
	if r.charge != nil && !r.charge.Grow(matched.Bytes()-r.charge.Bytes()) {
		return nil, fmt.Errorf("%w, so none of its %d series were stored; aggregate the result", errStateMemory, len(v))
	}
	return matched, nil
}

// sharedResults returns a warning if the last results of the rule overlap with another team's series.
func (r *rule) sharedResults(access *auth.Access) []string {
	if !access.MayWarn() || r.spec.Labels.Has(auth.TeamLabel) {
		return nil
	}

	var first labels.Labels // in sorted order, so that the example is stable
	var warning string
	for _, ls := range r.wrote.Labels() {
		if warning != "" && labels.Compare(ls, first) > 0 {
			continue
		}
		if text := access.Warning(ls); text != "" {
			first = ls
			warning = text
		}
	}
	if warning == "" {
		return nil
	}
	return []string{warning}
}
