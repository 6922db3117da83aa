package outbox

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/webhook"
)

const (
	// messageBytes is the size of the events in a message, unless a single event is larger.
	messageBytes = webhook.MaxBody / 2
	// resolutionBytes is the maximum by which the event of a resolved alert is larger than that of the firing one.
	resolutionBytes = 512
)

// Header has the fields of a message that describe the subscription or the rule.
type Header struct {
	ID        string `json:"subscription"`
	Name      string `json:"name"`
	Condition string `json:"condition,omitempty"`
	// Only subscriptions have these fields.
	Threshold  *float64 `json:"threshold,omitempty"`
	Comparison string   `json:"comparison,omitempty"`
	// Only rules have these fields.
	Namespace    string `json:"namespace,omitempty"`
	Group        string `json:"group,omitempty"`
	GeneratorURL string `json:"generatorURL,omitempty"`
}

// payload is the body of a message. See cmd/strandline/manual/webhooks.md.
type payload struct {
	Version int `json:"version"`
	Header
	Sequence uint64            `json:"sequence"`
	At       time.Time         `json:"evaluatedAt"`
	Alerts   []json.RawMessage `json:"alerts"`
}

// event reports that an alert has started to fire or has resolved.
type event struct {
	State       string            `json:"state"`
	Labels      labels.Labels     `json:"labels"`
	Annotations map[string]string `json:"annotations,omitempty"`
	Value       Number            `json:"value"`
	ActiveAt    time.Time         `json:"activeAt"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt,omitzero"`
}

// batch collects the events of one evaluation.
type batch struct {
	payload  payload // without a sequence and alerts
	external labels.Labels
	space    int // for the events of one message
	events   []json.RawMessage
	bytes    int // of events
}

func newBatch(h Header, e *Evaluation) (*batch, error) {
	b := &batch{payload: payload{Version: 1, Header: h, At: e.At}, external: e.ExternalLabels}
	longest := b.payload
	longest.Sequence = math.MaxUint64
	empty, err := json.Marshal(longest)
	b.space = webhook.MaxBody - len(empty)
	return b, err
}

// encode returns the event of a firing or resolved alert, without its annotations if they do not fit in a message. It
// returns nil if the labels do not fit either.
func (b *batch) encode(a *Observed) json.RawMessage {
	all := labels.NewBuilder(b.external)
	a.Labels.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	e := event{State: a.State, Labels: all.Labels(), Value: a.Value, ActiveAt: a.ActiveAt, StartsAt: a.FiredAt, EndsAt: a.ResolvedAt}
	space := b.space
	if a.State == Firing {
		space -= resolutionBytes
	}
	for _, annotations := range []map[string]string{a.Annotations.Map(), nil} {
		e.Annotations = annotations
		if encoded, err := json.Marshal(e); err == nil && len(encoded) <= space {
			return encoded
		}
	}
	return nil
}

func (b *batch) add(encoded json.RawMessage) {
	b.events = append(b.events, encoded)
	b.bytes += len(encoded)
}

// messages divides the events into messages, which are numbered from first.
func (b *batch) messages(first uint64) ([]webhook.Message, error) {
	var messages []webhook.Message
	for events := b.events; len(events) > 0; {
		n := 1
		for size := len(events[0]); n < len(events); n++ {
			size += len(",") + len(events[n])
			if size > min(messageBytes, b.space) {
				break
			}
		}
		p := b.payload
		p.Sequence = first + uint64(len(messages))
		p.Alerts = events[:n]
		body, err := json.Marshal(p)
		if err != nil {
			return nil, err
		}
		messages = append(messages, webhook.Message{Subscription: p.ID, Sequence: p.Sequence, Created: p.At, Body: body})
		events = events[n:]
	}
	return messages, nil
}

// Encode returns the body of a message with one firing or resolved alert, for a caller that keeps its own state.
func Encode(h Header, a *Observed, sequence uint64, at time.Time) ([]byte, error) {
	b, err := newBatch(h, &Evaluation{At: at})
	if err != nil {
		return nil, err
	}
	encoded := b.encode(a)
	if encoded == nil {
		return nil, fmt.Errorf("%w: the labels exceed %d KiB", webhook.ErrBadMessage, webhook.MaxBody>>10)
	}

	b.payload.Sequence = sequence
	b.payload.Alerts = []json.RawMessage{encoded}
	return json.Marshal(b.payload)
}
