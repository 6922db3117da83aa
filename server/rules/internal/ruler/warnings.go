package ruler

import (
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/webhook"
)

// warnRemoved returns a warning for each of the removed rules that has a webhook.
func warnRemoved(removed []storedgroup.Rule) (warnings []string) {
	const format = "the webhook of the alert %.100q was removed with its rule; if you have renamed or moved the rule, specify the webhook again"
	for _, rule := range removed {
		if rule.Webhook != nil {
			warnings = append(warnings, fmt.Sprintf(format, rule.Alert))
		}
	}
	return warnings
}

// warnUnresolved returns a warning for each webhook that a change pauses or removes while its receiver may have firing alerts.
// They are not sent as resolved, because their condition may still hold.
func (r *Request) warnUnresolved(previous, next *storedgroup.Group) (warnings []string) {
	const (
		removedFormat = "the removed webhook of the alert %.100q will receive no resolutions or queued messages; close its alerts in the receiver"
		pausedFormat  = "the alert %.100q is firing, and its webhook will receive no resolution until you resume the rule"
	)
	for _, rule := range previous.Rules {
		if rule.Webhook == nil {
			continue
		}

		id := rule.Webhook.ID
		i := slices.IndexFunc(next.Rules, func(n storedgroup.Rule) bool { return n.Webhook != nil && n.Webhook.ID == id })
		isRemoved := i < 0
		becomesPaused := !isRemoved && rule.Paused == nil && next.Rules[i].Paused != nil

		switch {
		case isRemoved && (r.mayBeFiring(id) || len(webhook.Queued(r.Outbox, id)) > 0):
			warnings = append(warnings, fmt.Sprintf(removedFormat, rule.Alert))
		case becomesPaused && r.mayBeFiring(id):
			warnings = append(warnings, fmt.Sprintf(pausedFormat, rule.Alert))
		}
	}
	return warnings
}

// mayBeFiring reports whether the state of a webhook has firing alerts, or is unreadable.
func (r *Request) mayBeFiring(id string) bool {
	state, err := outbox.Read(r.Outbox, id)
	return err != nil || len(state.Alerts()) > 0
}

// warnDeleted returns the warnings about the webhooks of a group that is about to be deleted.
func (r *Request) warnDeleted(d *Document) []string {
	g := d.decode()
	return append(warnRemoved(g.Rules), r.warnUnresolved(g, &storedgroup.Group{})...)
}

// warnUnnotified returns a warning if alerts of a group notify nobody.
func (r *Request) warnUnnotified(g *storedgroup.Group) []string {
	if r.Alertmanagers == nil || len(r.Alertmanagers()) > 0 {
		return nil
	}

	for _, rule := range g.Rules {
		if rule.Alert != "" && rule.Webhook == nil && rule.Paused == nil {
			return []string{fmt.Sprintf("nobody will be notified of alerts without a webhook, such as %.100q, because no Alertmanager is configured; "+
				"add a webhook to the rule, or set alertmanagers", rule.Alert)}
		}
	}
	return nil
}

// warnChangingLabels returns a warning for each label of an alert that can change with each evaluation.
func warnChangingLabels(g *storedgroup.Group) (warnings []string) {
	for _, rule := range g.Rules {
		if rule.Alert != "" {
			warnings = append(warnings, alerttemplate.LabelWarnings(rule.Name(), g.LabelsOf(&rule))...)
		}
	}
	return warnings
}
