package rules

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/webhook"
)

// storedWebhook is the webhook of a stored rule. A document has ID, URL and Secret, and a response has ID, Target and Signed.
// A request either sets URL and Secret, or repeats a response to keep them. An empty one removes the webhook.
type storedWebhook struct {
	ID     string `yaml:"id" json:"id"`
	URL    string `yaml:"url" json:"url,omitempty"`
	Secret string `yaml:"secret" json:"secret,omitempty"`
	Target string `yaml:"target" json:"target,omitempty"` // scheme, host and port
	Signed bool   `yaml:"signed" json:"signed,omitempty"`
}

// redacted returns the form for a response. The path of a URL often is a credential.
func (w *storedWebhook) redacted() storedWebhook {
	out := storedWebhook{ID: w.ID, Signed: w.Secret != ""}
	if u, err := url.Parse(w.URL); err == nil {
		out.Target = webhook.Origin(u)
	}
	return out
}

func (g *storedGroup) webhooks() (list []storedWebhook) {
	for _, r := range g.Rules {
		if r.Webhook != nil {
			list = append(list, *r.Webhook)
		}
	}
	return list
}

// webhooksOf returns the webhooks in the text of a document.
func webhooksOf(d *Document) []storedWebhook {
	if d.Kind != groupKind || !bytes.Contains(d.Text, []byte(`"webhook":`)) {
		return nil
	}
	return decodeStored(d).webhooks()
}

func findWebhook(list []storedWebhook, id string) (storedWebhook, bool) {
	i := slices.IndexFunc(list, func(w storedWebhook) bool { return w.ID == id })
	if i < 0 {
		return storedWebhook{}, false
	}
	return list[i], true
}

// setWebhooks copies the webhooks from the stored form of the group, which also has the paused rules.
func (g *GroupSpec) setWebhooks(stored *storedGroup) {
	active := slices.DeleteFunc(stored.Rules, func(r storedRule) bool { return r.Paused != nil })
	for i, r := range active {
		if r.Webhook != nil {
			g.Rules[i].webhook = r.Webhook.redacted()
		}
	}
}

// predecessors returns the previous version of each rule, or nil. That is the first one with the same name and labels, or else
// the first remaining alert with the same name, or else the first remaining one with the same expression and labels.
func (g *storedGroup) predecessors(previous *storedGroup) []*storedRule {
	found := make([]*storedRule, len(g.Rules))
	alertName := func(r *storedRule) string { return string(r.Alert) }
	condition := func(r *storedRule) string {
		return strings.TrimSpace(string(r.Expr)) + labels.FromMap(r.Labels.plain()).String()
	}
	taken := map[*storedRule]bool{}
	for _, keyOf := range []func(*storedRule) string{(*storedRule).identity, alertName, condition} {
		candidates := map[string][]*storedRule{}
		for i := range previous.Rules {
			if r := &previous.Rules[i]; r.Alert != "" && !taken[r] {
				candidates[keyOf(r)] = append(candidates[keyOf(r)], r)
			}
		}
		for i := range g.Rules {
			key := keyOf(&g.Rules[i])
			if found[i] == nil && g.Rules[i].Alert != "" && len(candidates[key]) > 0 {
				found[i] = candidates[key][0]
				taken[found[i]] = true
				candidates[key] = candidates[key][1:]
			}
		}
	}
	return found
}

// keepWebhooks makes the rules of a request refer to the webhooks of their previous versions, unless they remove them. Otherwise,
// clients that do not know the extension would remove them with each change. It warns about the webhooks that no rule continues.
func (g *storedGroup) keepWebhooks(previous *storedGroup) (warnings []string) {
	mentioned := map[string]bool{}
	for _, w := range g.webhooks() {
		mentioned[w.ID] = true
	}
	for i, was := range g.predecessors(previous) {
		if was == nil || was.Webhook == nil || mentioned[was.Webhook.ID] {
			continue
		}
		mentioned[was.Webhook.ID] = true
		r := &g.Rules[i]
		if r.Webhook == nil {
			r.Webhook = &storedWebhook{ID: was.Webhook.ID}
		} else if r.Webhook.ID == "" && r.Webhook.URL != "" {
			r.Webhook.ID = was.Webhook.ID
		}
	}
	for _, r := range previous.Rules {
		if r.Webhook != nil && !mentioned[r.Webhook.ID] {
			warnings = append(warnings, removalWarning(&r))
		}
	}
	return warnings
}

func removalWarning(r *storedRule) string {
	return fmt.Sprintf("the webhook of the alert %.100q was removed with its rule; if you have renamed or moved the rule, specify the webhook again", r.Alert)
}

// warnUnresolved returns a warning for each webhook that a change pauses or removes while its receiver may have firing alerts.
// They are not sent as resolved, because their condition may still hold.
func (c *Catalog) warnUnresolved(previous, next *storedGroup) (warnings []string) {
	for _, r := range previous.Rules {
		if r.Webhook == nil {
			continue
		}
		id := r.Webhook.ID
		i := slices.IndexFunc(next.Rules, func(r storedRule) bool { return r.Webhook != nil && r.Webhook.ID == id })
		switch {
		case i < 0 && (c.mayBeFiring(id) || len(webhook.Queued(c.o.Store, id)) > 0):
			warnings = append(warnings, fmt.Sprintf("the removed webhook of the alert %.100q will receive no resolutions or queued messages; close its alerts in the receiver", r.Alert))
		case i >= 0 && r.Paused == nil && next.Rules[i].Paused != nil && c.mayBeFiring(id):
			warnings = append(warnings, fmt.Sprintf("the alert %.100q is firing, and its webhook will receive no resolution until you resume the rule", r.Alert))
		}
	}
	return warnings
}

// mayBeFiring reports whether the state of a webhook has firing alerts, or is unreadable.
func (c *Catalog) mayBeFiring(id string) bool {
	state, err := outbox.Read(c.o.Store, id)
	return err != nil || len(state.Alerts()) > 0
}

// warnDeleted returns the warnings about the webhooks of a group that is about to be deleted.
func (c *Catalog) warnDeleted(d *Document) (warnings []string) {
	g := decodeStored(d)
	for _, r := range g.Rules {
		if r.Webhook != nil {
			warnings = append(warnings, removalWarning(&r))
		}
	}
	return append(warnings, c.warnUnresolved(g, &storedGroup{})...)
}

// resolveWebhooks validates the webhooks of a request for the group with an ID, and converts them to their stored form.
func (c *Collection) resolveWebhooks(id string, g, previous *storedGroup) error {
	r := &webhookResolver{c: c, group: id, current: previous.webhooks(), continued: map[string]bool{}}
	for i := range g.Rules {
		rule := &g.Rules[i]
		if rule.Webhook == nil || *rule.Webhook == (storedWebhook{}) {
			rule.Webhook = nil
			continue
		}
		w, err := r.resolve(rule)
		if err != nil {
			return invalid(fmt.Errorf("rule %d, %.100q: %w", i+1, rule.Alert+rule.Record, err))
		}
		rule.Webhook = &w
	}
	return nil
}

// webhookResolver resolves the webhooks of one request.
type webhookResolver struct {
	c         *Collection
	group     string
	current   []storedWebhook
	earlier   []storedWebhook // of the history; nil until it is needed
	continued map[string]bool // the IDs of current that a rule has kept
}

// resolve returns the stored form of a rule's webhook. It keeps its ID, and with that its state and its queue, only if the
// current version has it with the same URL. Any other receiver starts with the alerts that are firing.
func (r *webhookResolver) resolve(rule *storedRule) (storedWebhook, error) {
	w := storedWebhook{ID: rule.Webhook.ID, URL: rule.Webhook.URL, Secret: rule.Webhook.Secret}
	if rule.Alert == "" {
		return w, errors.New("only an alerting rule can have a webhook")
	}
	if w.URL == "" && (w.ID == "" || w.Secret != "") {
		return w, errors.New("the webhook has no url")
	}
	current, isCurrent := findWebhook(r.current, w.ID)
	if w.URL == "" && isCurrent {
		w = current
	} else if w.URL == "" {
		earlier, ok := r.findEarlier(w.ID)
		if !ok {
			return w, fmt.Errorf("no version of the group has the webhook with the id %.60q; specify its url instead", w.ID)
		}
		w = earlier
	}
	if err := webhook.CheckSecret(w.Secret); err != nil {
		return w, err
	}
	if isCurrent && w.URL == current.URL && !r.continued[w.ID] {
		r.continued[w.ID] = true
		return w, nil
	}
	var random [8]byte
	rand.Read(random[:])
	w.ID = webhook.RuleIDPrefix + hex.EncodeToString(random[:])
	_, err := r.c.c.o.WebhookPolicy.Check(w.URL)
	return w, err
}

// findEarlier returns a webhook from the versions of the group that the request could change.
func (r *webhookResolver) findEarlier(id string) (storedWebhook, bool) {
	if r.earlier == nil {
		versions, _ := r.c.Versions(r.group) // Without them, the webhook is reported as unknown.
		for _, v := range versions {
			if d, err := r.c.ReadVersion(r.group, v.Version); err == nil && r.c.visibility(d) == Visible {
				r.earlier = append(r.earlier, d.webhooks...)
			}
		}
	}
	return findWebhook(r.earlier, id)
}

// warnUnnotified returns a warning if alerts of a group notify nobody.
func (c *Catalog) warnUnnotified(g *storedGroup) []string {
	if c.o.Alertmanagers == nil || len(c.o.Alertmanagers()) > 0 {
		return nil
	}
	i := slices.IndexFunc(g.Rules, func(r storedRule) bool { return r.Alert != "" && r.Webhook == nil && r.Paused == nil })
	if i < 0 {
		return nil
	}
	return []string{fmt.Sprintf("nobody will be notified of alerts without a webhook, such as %.100q, because no Alertmanager is configured; "+
		"add a webhook to the rule, or set alertmanagers", g.Rules[i].Alert)}
}

// byWebhook indexes documents by the IDs of their webhooks.
func byWebhook(documents []*Document) map[string]*Document {
	index := map[string]*Document{}
	for _, d := range documents {
		for _, w := range d.webhooks {
			index[w.ID] = d
		}
	}
	return index
}

// Webhook returns the target and the origin of the webhook of a stored rule, even if the rule is paused or suspended. The origin
// is nil only if this node's records have no such webhook. It can be called before SetConfigured.
func (c *Catalog) Webhook(id string) (webhook.Target, *Origin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.byWebhook[id] == nil && c.mu.started {
		c.refreshLocked(false)
	} else if c.mu.byWebhook[id] == nil {
		var documents []*Document
		for _, r := range c.o.Store.Records(documentPrefix) {
			documents = append(documents, c.decodeDocument(r.Key, "", r.Value))
		}
		c.mu.byWebhook = byWebhook(documents)
	}
	d := c.mu.byWebhook[id]
	if d == nil {
		return webhook.Target{}, nil
	}
	w, _ := findWebhook(d.webhooks, id)
	return webhook.Target{URL: w.URL, Secret: w.Secret, Team: d.Team}, &d.Origin
}
