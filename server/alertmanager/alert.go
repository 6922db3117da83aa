package alertmanager

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// Alert is one alert as Alertmanager's API, version 2, takes it.
type Alert struct {
	Labels       labels.Labels `json:"labels"`
	Annotations  labels.Labels `json:"annotations"`
	StartsAt     time.Time     `json:"startsAt,omitzero"`
	EndsAt       time.Time     `json:"endsAt,omitzero"`
	GeneratorURL string        `json:"generatorURL,omitempty"`
	// ActiveAt and Value are only for webhooks.
	ActiveAt time.Time `json:"-"`
	Value    float64   `json:"-"`
	// Owner identifies the author of an untrusted rule, whose alerts count against Options.QueueBytes. It is not sent.
	// A NUL byte and a tenant can follow a team.
	Owner string `json:"-"`
	// Source, if set, can withdraw the alert until it has been delivered.
	Source Source `json:"-"`
	// Renewal means that the caller does not know whether the alert still fires. It is sent only to keep an
	// Alertmanager that has it from letting it expire, so it cannot undo a resolution from another node.
	Renewal bool `json:"-"`
	// LastSent is when a renewed alert was last known to fire. If it is set, the renewal is also sent to an
	// Alertmanager that has started since, because Alertmanager keeps alerts only in memory.
	LastSent time.Time `json:"-"`
}

// Source is the origin of queued alerts.
type Source interface {
	// Withdrawn reports whether the alerts must no longer be sent, because another node may have sent a more
	// recent state. It is called concurrently before each attempt, and must not block.
	Withdrawn() bool
}

// isWithdrawn reports whether the alert must no longer be sent.
func (a *Alert) isWithdrawn() bool {
	return a.Source != nil && a.Source.Withdrawn()
}

// replaces reports whether the alert takes the place of a queued one with the same labels. A renewal is omitted if
// Alertmanager does not have the alert, so it must not replace the notification that delivers it.
func (a *Alert) replaces(queued *Alert) bool {
	return !a.Renewal || queued.Renewal || queued.isWithdrawn()
}
