package rules

import (
	"iter"
	"math"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/outbox"
)

// savedAlert is the state of an alert that outlasts its process or its group. The rest of this file converts it to and
// from its stored forms (FORMAT.md). The fields that a form lacks are zero. resumeAlert decides how the alert continues.
type savedAlert struct {
	Alert
	// unconfirmed means that an earlier run sent the alert, and no evaluation has continued or resolved it yet.
	unconfirmed bool
}

// seenAt returns when the state was last known to be current: the last notification or, without one, the last evaluation.
func (a savedAlert) seenAt() time.Time {
	if a.State == Pending || a.State == Unknown {
		return a.evaluatedAt
	}
	return a.LastSentAt
}

// wasSent reports whether Alertmanager may have the alert, from this or an earlier run.
func (a savedAlert) wasSent() bool {
	return a.unconfirmed || a.State != Pending && !a.LastSentAt.IsZero()
}

// saved returns all alerts in no particular order. The body of the loop must not use r.
func (r *Alerts) saved() iter.Seq[savedAlert] {
	return func(yield func(savedAlert) bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, a := range r.mu.active {
			if !yield(savedAlert{Alert: *a}) {
				return
			}
		}
		for _, a := range r.mu.prior {
			if !yield(savedAlert{Alert: a, unconfirmed: true}) {
				return
			}
		}
	}
}

// decodeForState reads a sample of ALERTS_FOR_STATE, which Alerts.forSample writes. The state of the alert is Unknown.
// Its evaluatedAt is the timestamp of the sample, which precedes the evaluation by the query offset.
func decodeForState(series labels.Labels, t int64, v float64) savedAlert {
	ls := labels.NewBuilder(series).Del(commonmodel.MetricNameLabel).Labels()
	return savedAlert{Alert: Alert{Labels: ls, ActiveAt: time.Unix(int64(v), 0).UTC(), evaluatedAt: time.UnixMilli(t)}}
}

// sentAlert is an element of a group's record of sent alerts. It lacks the start time.
type sentAlert struct {
	Rule        string        `json:"rule"`
	Labels      labels.Labels `json:"labels"`
	Annotations labels.Labels `json:"annotations"`
	FiredAt     time.Time     `json:"fired"`
	ResolvedAt  time.Time     `json:"resolved,omitzero"`
	LastSentAt  time.Time     `json:"sent"`
	ValidUntil  time.Time     `json:"until"`
	KeptSince   time.Time     `json:"kept,omitzero"` // see Alert.KeepFiringSince
}

func encodeSent(rule string, a savedAlert) sentAlert {
	return sentAlert{Rule: rule, Labels: a.Labels, Annotations: a.Annotations, FiredAt: a.FiredAt,
		ResolvedAt: a.ResolvedAt, LastSentAt: a.LastSentAt, ValidUntil: a.ValidUntil, KeptSince: a.KeepFiringSince}
}

func decodeSent(s sentAlert) savedAlert {
	a := Alert{State: Firing, Labels: s.Labels, Annotations: s.Annotations, FiredAt: s.FiredAt,
		ResolvedAt: s.ResolvedAt, LastSentAt: s.LastSentAt, ValidUntil: s.ValidUntil, KeepFiringSince: s.KeptSince}
	if !s.ResolvedAt.IsZero() {
		a.State = Inactive
	}
	return savedAlert{Alert: a}
}

// handoverAlert is an alert in a ruleState. It is the only form that has all fields.
type handoverAlert struct {
	Alert
	Value uint64 // the bits, because JSON has no NaN
	// These are the unexported fields of Alert. Earlier releases omit and ignore them.
	EvaluatedAt time.Time     `json:",omitzero"`
	Unobserved  time.Duration `json:",omitempty"`
	Interrupted bool          `json:",omitempty"`
}

func encodeHandover(a savedAlert) handoverAlert {
	return handoverAlert{Alert: a.Alert, Value: math.Float64bits(a.Value), EvaluatedAt: a.evaluatedAt, Unobserved: a.unobserved, Interrupted: a.interrupted}
}

func decodeHandover(list []handoverAlert, unconfirmed bool) (saved []savedAlert) {
	for _, h := range list {
		a := h.Alert
		a.Value = math.Float64frombits(h.Value)
		a.evaluatedAt = h.EvaluatedAt
		a.unobserved = h.Unobserved
		a.interrupted = h.Interrupted
		saved = append(saved, savedAlert{Alert: a, unconfirmed: unconfirmed})
	}
	return saved
}

// encodeOutbox returns an alert as an outbox stores it. That form lacks the time of the last evaluation.
func encodeOutbox(a savedAlert) outbox.Alert {
	o := outbox.Alert{State: a.State.String(), Labels: a.Labels, Value: outbox.Number(a.Value), ActiveAt: a.ActiveAt, FiredAt: a.FiredAt}
	if a.State == Inactive {
		o.State = outbox.Resolved
	}
	return o
}

func decodeOutbox(list []outbox.Alert) (saved []savedAlert) {
	for _, o := range list {
		a := Alert{State: Pending, Labels: o.Labels, Value: float64(o.Value), ActiveAt: o.ActiveAt, FiredAt: o.FiredAt}
		if o.State == outbox.Firing {
			a.State = Firing
		}
		saved = append(saved, savedAlert{Alert: a})
	}
	return saved
}

// localAlert is an element of localAlertsFile.
type localAlert struct {
	Rule        string        `json:"rule"`
	Labels      labels.Labels `json:"labels"`
	Annotations labels.Labels `json:"annotations"`
	ActiveAt    time.Time     `json:"active"`
	FiredAt     time.Time     `json:"fired,omitzero"`
	SeenAt      time.Time     `json:"seen"`
}

func encodeLocal(rule string, a savedAlert) localAlert {
	return localAlert{Rule: rule, Labels: a.Labels, Annotations: a.Annotations, ActiveAt: a.ActiveAt, FiredAt: a.FiredAt, SeenAt: a.seenAt()}
}

func decodeLocal(l localAlert) savedAlert {
	a := Alert{Labels: l.Labels, Annotations: l.Annotations, ActiveAt: l.ActiveAt, FiredAt: l.FiredAt}
	if l.FiredAt.IsZero() {
		a.State = Pending
		a.evaluatedAt = l.SeenAt
	} else {
		a.State = Firing
		a.LastSentAt = l.SeenAt
	}
	return savedAlert{Alert: a}
}
