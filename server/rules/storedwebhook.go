package rules

import (
	"slices"

	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/webhook"
)

// webhooksOf returns the webhooks in the text of a document.
func webhooksOf(d *Document) []storedgroup.Webhook {
	if d.Kind != groupKind {
		return nil
	}
	return storedgroup.WebhooksIn(d.Text)
}

// setWebhooks copies the webhooks from the stored form of the group, which also has the paused rules.
func (g *GroupSpec) setWebhooks(stored *storedgroup.Group) {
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
