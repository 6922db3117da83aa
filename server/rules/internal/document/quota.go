package document

import (
	"fmt"

	"github.com/strandline-db/strandline/server/internal/fair"
)

// The limits of each owner, for all kinds together; see fair.Share. Concurrent saves can exceed them by one document each.
const (
	maxDocuments = 2000
	maxRules     = 20_000
	maxBytes     = 8 << 20
	// MaxWebhooks is the maximum number of rules with a webhook.
	MaxWebhooks = 1000
)

// Usage is what one document counts towards the quota of its team and its effective tenant.
type Usage struct {
	Name
	EffectiveTenant        string
	Rules, Bytes, Webhooks int
}

// total is the usage of several documents.
type total struct{ documents, rules, bytes, webhooks int }

func (t *total) add(u Usage) {
	t.documents++
	t.rules += u.Rules
	t.bytes += u.Bytes
	t.webhooks += u.Webhooks
}

// CheckQuota returns an error if saving a document would increase the usage of its owner beyond a limit. current has all
// stored documents, including the previous version of the saved one.
func CheckQuota(saved Usage, current []Usage) error {
	var before, after, otherTenants total
	after.add(saved)
	for _, u := range current {
		if u.Team != saved.Team {
			continue
		}
		if u.EffectiveTenant != saved.EffectiveTenant {
			otherTenants.add(u)
			continue
		}
		before.add(u)
		if u.Name != saved.Name {
			after.add(u)
		}
	}
	if saved.Team == "" && saved.EffectiveTenant == "" { // Tenants cannot block the operator.
		otherTenants = total{}
	}

	tooManyDocuments := after.documents > max(before.documents, fair.Share(maxDocuments, otherTenants.documents))
	tooManyRules := after.rules > max(before.rules, fair.Share(maxRules, otherTenants.rules))
	tooManyBytes := after.bytes > max(before.bytes, fair.Share(maxBytes, otherTenants.bytes))
	if tooManyDocuments || tooManyRules || tooManyBytes {
		return fmt.Errorf("limit of stored rules reached (%d groups, %d rules or %d MiB per team or tenant, or fewer if the team's other tenants have many); "+
			"delete some, or move them to rule-files", maxDocuments, maxRules, maxBytes>>20)
	}

	if after.webhooks > max(before.webhooks, fair.Share(MaxWebhooks, otherTenants.webhooks)) {
		return fmt.Errorf("limit of rules with a webhook reached (%d per team or tenant, or fewer if the team's other tenants have many); "+
			"remove some, or send the alerts to an Alertmanager", MaxWebhooks)
	}
	return nil
}
