package checkpoint

import (
	"math"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// Handover has the alerts of one rule in the message to the next owner of its group. Nodes of version 0.7.0 exchange it too.
type Handover struct {
	// RestoreStep is 1 or 2 while start times must still be read from ALERTS_FOR_STATE.
	RestoreStep int
	Active      []handoverAlert
	// Prior has the firing alerts that a node of version 0.7.0 has restored, but not evaluated yet.
	Prior []handoverAlert `json:",omitempty"`
}

type handoverAlert struct {
	alertstate.Alert
	Value        uint64        // the bits, because JSON has no NaN
	EvaluatedAt  time.Time     `json:",omitzero"`
	Paused       time.Duration `json:"Unobserved,omitempty"`
	UnknownSince time.Time     `json:",omitzero"`
	HeldBy       string        `json:",omitempty"`
	Unconfirmed  bool          `json:",omitempty"`
}

// NewHandover returns the message for some alerts. complete is as in Checkpoint.
func NewHandover(alerts []alertstate.Entry, complete bool) (h Handover) {
	if !complete {
		h.RestoreStep = 1
	}

	for _, e := range alerts {
		if e.State == alertstate.Unevaluated { // The next owner reads it again.
			h.RestoreStep = 1
			continue
		}
		h.Active = append(h.Active, handoverAlert{
			Alert: e.Alert, Value: math.Float64bits(e.Value), EvaluatedAt: e.EvaluatedAt, Paused: e.Paused,
			UnknownSince: e.UnknownSince, HeldBy: e.HeldBy, Unconfirmed: e.Unconfirmed,
		})
	}
	return h
}

// Alerts is the inverse of NewHandover. Of two alerts with the same labels, the later one applies.
func (h *Handover) Alerts(rule alertstate.Rule) (alerts []alertstate.Entry, complete bool) {
	active := map[string]bool{}
	for _, a := range h.Active {
		alerts = append(alerts, a.entry())
		active[keyOf(a.Labels)] = true
	}

	for _, a := range h.Prior {
		if a.State != alertstate.Firing && active[keyOf(a.Labels)] {
			continue
		}
		e := a.entry()
		e.ActiveAt = e.FiredAt.Add(-rule.For)
		e.Unconfirmed = true
		alerts = append(alerts, e)
	}
	return alerts, h.RestoreStep != 1 && h.RestoreStep != 2
}

func (a *handoverAlert) entry() alertstate.Entry {
	e := alertstate.Entry{Alert: a.Alert, EvaluatedAt: a.EvaluatedAt, Paused: a.Paused, UnknownSince: a.UnknownSince, HeldBy: a.HeldBy, Unconfirmed: a.Unconfirmed}
	e.Value = math.Float64frombits(a.Value)
	return e
}

func keyOf(ls labels.Labels) string { return string(ls.Bytes(nil)) }
