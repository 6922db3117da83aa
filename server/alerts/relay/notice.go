package relay

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	tablePrefix = "webhook/builtin/"

	// expiryGrace is the time for which an alert must have been marked as expired before it resolves. After an outage, the nodes
	// on which it still fires need that time to extend it.
	expiryGrace = time.Minute
	// keepResolved is how long the notice of a resolved alert overrides the older ones that some nodes could not store.
	keepResolved = 24 * time.Hour
	// maxMessages limits the undelivered messages of one alert. New ones replace the oldest.
	maxMessages = 10
)

var table = recordtable.JSON[notice](tablePrefix)

// notice is the state of one alert at the receiver, once its messages have been delivered. It is copied by value, and its
// slice is never modified in place.
type notice struct {
	Receiver string `json:"receiver"` // a digest of the URL
	// Sequence is that of the message that reports the current state. Of two versions of a notice, the higher one applies.
	Sequence uint64 `json:"sequence"`

	outbox.Alert
	Annotations labels.Labels `json:"annotations"`
	Link        string        `json:"link,omitempty"`
	// EndsAt is when the alert has resolved, or when it expires unless a rule sends it again.
	EndsAt time.Time `json:"endsAt"`
	// ExpiredAt is when a node has found that EndsAt of a firing alert has passed, or zero.
	ExpiredAt time.Time `json:"expiredAt,omitzero"`

	Messages []message `json:"messages,omitempty"` // undelivered, oldest first
}

type message struct {
	Sequence uint64          `json:"sequence"`
	Created  time.Time       `json:"created"`
	Body     json.RawMessage `json:"body"`
}

func (n *notice) isFiring() bool { return n.State == outbox.Firing }

// merge returns the current version of a notice, given the stored one and one that this node could not store.
func merge(stored, unsaved notice) notice {
	if unsaved.Sequence > stored.Sequence {
		return unsaved
	}
	if unsaved.Sequence == stored.Sequence && unsaved.EndsAt.After(stored.EndsAt) {
		stored.EndsAt = unsaved.EndsAt
		stored.ExpiredAt = time.Time{}
	}
	return stored
}

// receive applies an alert that a rule has sent, and reports whether its state has changed.
func (n *notice) receive(a *alertmanager.Alert, now time.Time) (changed bool) {
	isFiring := a.EndsAt.After(now)
	switch {
	case isFiring && n.isFiring():
		// Extending it only in the second half of its validity saves most writes.
		if n.EndsAt.Sub(now) < a.EndsAt.Sub(now)/2 {
			n.describe(a)
		}
		return false

	case isFiring && !a.Renewal: // A renewal can be outdated, so it must not undo a resolution.
		n.Alert = outbox.Alert{State: outbox.Firing, Labels: a.Labels, ActiveAt: a.ActiveAt, FiredAt: a.StartsAt}
		n.describe(a)
		return true

	case !isFiring && n.isFiring() && !a.EndsAt.Before(n.FiredAt): // Otherwise, it has fired again on another node.
		n.State = outbox.Resolved
		n.describe(a)
		return true
	}
	return false
}

// describe copies the fields that can change while an alert fires.
func (n *notice) describe(a *alertmanager.Alert) {
	n.Value = outbox.Number(a.Value)
	n.Annotations = a.Annotations
	n.Link = a.GeneratorURL
	n.EndsAt = a.EndsAt
	n.ExpiredAt = time.Time{}
}

// expire resolves a firing alert that no rule sends any more, and reports whether it has. That is how the alerts end that
// several nodes send, and those of removed rules and nodes.
func (n *notice) expire(now time.Time) (changed bool) {
	switch {
	case !n.isFiring() || n.EndsAt.After(now):
	case n.ExpiredAt.IsZero():
		n.ExpiredAt = now
	case now.Sub(n.ExpiredAt) >= expiryGrace:
		n.State = outbox.Resolved
		n.ExpiredAt = time.Time{}
		return true
	}
	return false
}

// announce adds the message that reports the current state.
func (n *notice) announce(sequence uint64, now time.Time) error {
	n.Sequence = sequence
	alert := outbox.Observed{Alert: n.Alert, Annotations: n.Annotations}
	if !n.isFiring() {
		alert.ResolvedAt = n.EndsAt
	}

	header := outbox.Header{ID: subscription, Name: n.Labels.Get(labels.AlertName), GeneratorURL: n.Link}
	body, err := outbox.Encode(header, &alert, sequence, now)
	if err != nil {
		return err
	}

	kept := n.Messages[max(0, len(n.Messages)-maxMessages+1):]
	n.Messages = append(slices.Clone(kept), message{Sequence: sequence, Created: now, Body: body})
	return nil
}

// isObsolete reports whether the record can be deleted. That of a firing alert remains only if the URL has changed.
func (n *notice) isObsolete(now time.Time) bool { return now.Sub(n.EndsAt) > keepResolved }
