package storedgroup

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/webhook"
)

// Webhook is the webhook of a rule.
type Webhook = document.Webhook

func (g *Group) webhooks() []Webhook {
	var list []Webhook
	for _, r := range g.Rules {
		if r.Webhook != nil {
			list = append(list, *r.Webhook)
		}
	}
	return list
}

// WebhooksIn returns the webhooks in the text of a document, including those of paused rules.
func WebhooksIn(text []byte) []Webhook {
	if !bytes.Contains(text, []byte(`"webhook":`)) { // Most documents need not be decoded.
		return nil
	}
	return Unmarshal("", text).webhooks()
}

// FindWebhook returns the first webhook with an ID.
func FindWebhook(list []Webhook, id string) (_ Webhook, ok bool) {
	i := slices.IndexFunc(list, func(w Webhook) bool { return w.ID == id })
	if i < 0 {
		return Webhook{}, false
	}
	return list[i], true
}

// KeepWebhooks makes the rules of a request refer to the webhooks of their previous versions, unless they remove them. Otherwise,
// clients that do not know the extension would remove them with each change. It returns the previous rules whose webhooks are
// lost because no rule succeeds them.
func (g *Group) KeepWebhooks(previous *Group) (removed []Rule) {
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
			r.Webhook = &Webhook{ID: was.Webhook.ID}
		} else if r.Webhook.ID == "" && r.Webhook.URL != "" {
			r.Webhook.ID = was.Webhook.ID
		}
	}

	for _, r := range previous.Rules {
		if r.Webhook != nil && !mentioned[r.Webhook.ID] {
			removed = append(removed, r)
		}
	}
	return removed
}

// predecessors returns the previous version of each rule, or nil. That is the first one with the same name and labels, or else
// the first remaining alert with the same name, or else the first remaining one with the same expression and labels.
func (g *Group) predecessors(previous *Group) []*Rule {
	alertName := func(r *Rule) string { return string(r.Alert) }
	condition := func(r *Rule) string {
		return strings.TrimSpace(string(r.Expr)) + labels.FromMap(r.Labels.Plain()).String()
	}

	found := make([]*Rule, len(g.Rules))
	taken := map[*Rule]bool{}
	for _, keyOf := range []func(*Rule) string{(*Rule).identity, alertName, condition} {
		candidates := map[string][]*Rule{}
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

// ResolveWebhooks validates the webhooks of a request, and converts them to their stored form. earlier returns the webhooks in
// the history of the group. It is called at most once, and only if a rule refers to an ID that the previous version lacks.
func (g *Group) ResolveWebhooks(previous *Group, policy *webhook.Policy, earlier func() []Webhook) error {
	r := &webhookResolver{policy: policy, current: previous.webhooks(), earlier: sync.OnceValue(earlier), continued: map[string]bool{}}
	for i := range g.Rules {
		rule := &g.Rules[i]
		if rule.Webhook == nil || *rule.Webhook == (Webhook{}) {
			rule.Webhook = nil
			continue
		}

		w, err := r.resolve(*rule.Webhook)
		if rule.Alert == "" {
			err = errors.New("only an alerting rule can have a webhook")
		}
		if err != nil {
			return fmt.Errorf("rule %d, %.100q: %w", i+1, rule.Alert+rule.Record, err)
		}
		rule.Webhook = &w
	}
	return nil
}

// ResolveWebhook is KeepWebhooks and ResolveWebhooks for a document with one webhook. The arguments and the result can be nil.
func ResolveWebhook(requested, previous *Webhook, policy *webhook.Policy) (*Webhook, error) {
	if requested == nil {
		return previous, nil
	}
	if *requested == (Webhook{}) {
		return nil, nil
	}

	r := &webhookResolver{policy: policy, earlier: func() []Webhook { return nil }, continued: map[string]bool{}}
	w := *requested
	if previous != nil {
		r.current = []Webhook{*previous}
	}
	if previous != nil && w.URL != "" {
		w.ID = previous.ID
	}
	w, err := r.resolve(w)
	return &w, err
}

// webhookResolver resolves the webhooks of one request.
type webhookResolver struct {
	policy    *webhook.Policy
	current   []Webhook
	earlier   func() []Webhook
	continued map[string]bool // the IDs of current that a rule has kept
}

// resolve returns the stored form of a rule's webhook. It keeps its ID, and with that its state and its queue, only if the
// current version has it with the same URL. Any other receiver starts with the alerts that are firing.
func (r *webhookResolver) resolve(requested Webhook) (Webhook, error) {
	w := Webhook{ID: requested.ID, URL: requested.URL, Secret: requested.Secret}
	if w.URL == "" && (w.ID == "" || w.Secret != "") {
		return w, errors.New("the webhook has no url")
	}

	current, isCurrent := FindWebhook(r.current, w.ID)
	if w.URL == "" && isCurrent {
		w = current
	} else if w.URL == "" {
		earlier, ok := FindWebhook(r.earlier(), w.ID)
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
	_, err := r.policy.Check(w.URL)
	return w, err
}
