package rules

import (
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/webhook"
)

// Webhook is the webhook of a stored rule, or that of all alerts of a document.
type Webhook = storedgroup.Webhook

// alertSeparator follows the ID of a document's webhook in the ID of each of its alerting rules, which have separate states.
const alertSeparator = "."

// webhooksOf returns all webhooks of a document.
func webhooksOf(d *Document) []Webhook {
	if d.Kind == groupKind {
		return storedgroup.WebhooksIn(d.Text)
	}
	if d.Webhook != nil {
		return []Webhook{*d.Webhook}
	}
	return nil
}

// setWebhooks gives the alerting rules of a document's group their webhooks.
func (g *GroupSpec) setWebhooks(d *Document) {
	if d.Kind != groupKind {
		for i, r := range g.Rules {
			if r.Alerting {
				g.Rules[i].webhook = d.Webhook.Redacted()
				g.Rules[i].webhook.ID += alertSeparator + r.Name + alertSeparator + r.Labels.Get("severity")
			}
		}
		return
	}

	stored := storedgroup.Unmarshal(d.ID, d.Text) // It also has the paused rules.
	active := slices.DeleteFunc(stored.Rules, func(r storedgroup.Rule) bool { return r.Paused != nil })
	for i, r := range active {
		if r.Webhook != nil {
			g.Rules[i].webhook = r.Webhook.Redacted()
		}
	}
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
	id, _, _ = strings.Cut(id, alertSeparator)
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.mu.byWebhook[id] == nil && c.mu.started {
		c.refreshLocked(false)
	} else if c.mu.byWebhook[id] == nil {
		var documents []*Document
		for _, r := range c.o.Store.Records(document.Prefix) {
			documents = append(documents, documentOf(c.store().Decode(r.Key, "", r.Value)))
		}
		c.mu.byWebhook = byWebhook(documents)
	}

	d := c.mu.byWebhook[id]
	if d == nil {
		return webhook.Target{}, nil
	}
	w, _ := storedgroup.FindWebhook(d.webhooks, id)
	return webhook.Target{URL: w.URL, Secret: w.Secret, Team: d.Team}, &d.Origin
}

// HasWebhooks reports whether any document has a webhook.
func (c *Catalog) HasWebhooks() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.byWebhook) > 0
}
