package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// Checkpoint has the alerts of a group.
type Checkpoint struct {
	Rules []Rule
	// Complete means that it has the start time of every active alert.
	Complete bool
}

// Rule has the alerts of one rule.
type Rule struct {
	Name string
	// ID distinguishes rules with the same name. It is empty if an earlier release has written the checkpoint.
	ID     string
	Alerts []alertstate.Entry
}

// element is an alert in the encoding.
type element struct {
	Rule         string        `json:"rule,omitempty"`
	RuleID       string        `json:"id,omitempty"`
	Labels       labels.Labels `json:"labels,omitzero"`
	Annotations  labels.Labels `json:"annotations,omitzero"`
	Value        string        `json:"value,omitempty"` // JSON has no NaN
	ActiveAt     time.Time     `json:"active,omitzero"`
	FiredAt      time.Time     `json:"fired,omitzero"`
	ResolvedAt   time.Time     `json:"resolved,omitzero"`
	LastSentAt   time.Time     `json:"sent,omitzero"`
	ValidUntil   time.Time     `json:"until,omitzero"`
	KeptSince    time.Time     `json:"kept,omitzero"`
	EvaluatedAt  time.Time     `json:"seen,omitzero"`
	Paused       time.Duration `json:"paused,omitempty"`
	UnknownSince time.Time     `json:"unknown,omitzero"`
	HeldBy       string        `json:"held,omitempty"`
	// Omitted is set only in a last element without other fields.
	Omitted int `json:"omitted,omitempty"`
}

func newElement(rule *Rule, e *alertstate.Entry) element {
	encoded := element{
		Rule: rule.Name, RuleID: rule.ID, Labels: e.Labels, Value: strconv.FormatFloat(e.Value, 'g', -1, 64),
		ActiveAt: e.ActiveAt, FiredAt: e.FiredAt, ResolvedAt: e.ResolvedAt, KeptSince: e.KeepFiringSince,
		LastSentAt: e.LastSentAt, ValidUntil: e.ValidUntil,
		EvaluatedAt: e.EvaluatedAt, Paused: e.Paused, UnknownSince: e.UnknownSince, HeldBy: e.HeldBy,
	}
	if e.State != alertstate.Pending { // It cannot be sent before an evaluation has set them again.
		encoded.Annotations = e.Annotations
	}
	return encoded
}

func (e *element) entry() alertstate.Entry {
	value, _ := strconv.ParseFloat(e.Value, 64) // Earlier releases have not stored it.
	alert := alertstate.Alert{
		State: alertstate.Firing, Labels: e.Labels, Annotations: e.Annotations, Value: value,
		ActiveAt: e.ActiveAt, FiredAt: e.FiredAt, ResolvedAt: e.ResolvedAt, KeepFiringSince: e.KeptSince,
		LastSentAt: e.LastSentAt, ValidUntil: e.ValidUntil,
	}
	if e.FiredAt.IsZero() {
		alert.State = alertstate.Pending
	}
	if !e.ResolvedAt.IsZero() {
		alert.State = alertstate.Inactive
	}
	return alertstate.Entry{Alert: alert, EvaluatedAt: e.EvaluatedAt, Paused: e.Paused, UnknownSince: e.UnknownSince, HeldBy: e.HeldBy}
}

// Encode returns at most maxBytes, or nil if there are no alerts. If they do not fit, the rules take turns, so that one with
// thousands of alerts does not displace those of the others.
func (c *Checkpoint) Encode(maxBytes int) (encoded []byte, omitted int) {
	const reserved = len(`[{"omitted":18446744073709551615}]`)

	var queue []Rule
	for _, r := range c.Rules {
		r.Alerts = slices.SortedFunc(slices.Values(r.Alerts), comparePriority)
		queue = append(queue, r)
	}

	var elements [][]byte
	for size := reserved; len(queue) > 0; queue = queue[1:] {
		r := queue[0]
		if len(r.Alerts) == 0 {
			continue
		}
		text, err := json.Marshal(newElement(&r, &r.Alerts[0]))
		if err != nil || size+len(text) >= maxBytes {
			omitted += len(r.Alerts)
			continue
		}

		elements = append(elements, text)
		size += len(text) + len(",")
		r.Alerts = r.Alerts[1:]
		queue = append(queue, r)
	}

	if omitted > 0 || !c.Complete && len(elements) > 0 {
		elements = append(elements, fmt.Appendf(nil, `{"omitted":%d}`, max(omitted, 1)))
	}
	if len(elements) == 0 {
		return nil, 0
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(elements, []byte(","))), omitted
}

// comparePriority orders alerts by the cost of omitting them. No evaluation restores a firing alert that its expression does
// not return, whereas ALERTS_FOR_STATE restores a pending one.
func comparePriority(a, b alertstate.Entry) int {
	rank := func(e *alertstate.Entry) int {
		switch {
		case e.State == alertstate.Firing && (!e.KeepFiringSince.IsZero() || !e.UnknownSince.IsZero()):
			return 0
		case e.State == alertstate.Firing:
			return 1
		case e.State == alertstate.Inactive:
			return 2
		}
		return 3
	}
	return cmp.Or(cmp.Compare(rank(&a), rank(&b)), labels.Compare(a.Labels, b.Labels))
}

// Decode is the inverse of Encode. It also reads the records and files of earlier releases. Without any alerts, the result
// is not complete, because an earlier release stores no record for pending alerts.
func Decode(encoded []byte) (Checkpoint, error) {
	var elements []element
	if len(encoded) > 0 {
		if err := json.Unmarshal(encoded, &elements); err != nil {
			return Checkpoint{}, err
		}
	}

	c := Checkpoint{Complete: len(elements) > 0}
	positions := map[[2]string]int{}
	for i := range elements {
		e := &elements[i]
		c.Complete = c.Complete && e.RuleID != ""
		if e.Rule == "" {
			continue
		}

		key := [2]string{e.Rule, e.RuleID}
		if _, known := positions[key]; !known {
			positions[key] = len(c.Rules)
			c.Rules = append(c.Rules, Rule{Name: e.Rule, ID: e.RuleID})
		}
		r := &c.Rules[positions[key]]
		r.Alerts = append(r.Alerts, e.entry())
	}
	return c, nil
}
