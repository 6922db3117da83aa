package checkpoint

import (
	"math"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// Handover has the alerts of one rule in the message to the next owner of its group.
type Handover struct {
	// RestoreStep is 1 while start times must still be read from ALERTS_FOR_STATE.
	RestoreStep int
	Active      []handoverAlert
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

// Alerts is the inverse of NewHandover.
func (h *Handover) Alerts() (alerts []alertstate.Entry, complete bool) {
	for _, a := range h.Active {
		alerts = append(alerts, a.entry())
	}
	return alerts, h.RestoreStep == 0
}

func (a *handoverAlert) entry() alertstate.Entry {
	e := alertstate.Entry{Alert: a.Alert, EvaluatedAt: a.EvaluatedAt, Paused: a.Paused, UnknownSince: a.UnknownSince, HeldBy: a.HeldBy, Unconfirmed: a.Unconfirmed}
	e.Value = math.Float64frombits(a.Value)
	return e
}
