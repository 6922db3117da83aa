package metaowner

import (
	"net/url"
	"strings"
)

// OwnedKey is the name for which a reader returns the stored entries of all metrics that have an entry with an owner.
// A copy on another server needs them in place of the reported metadata, which does not show its owner.
const OwnedKey = " (owned entries)"

const suffixStart = " (owner "

// Owner is the team and the tenant of an entry. Either can be empty. The zero value owns the shared entries.
type Owner struct{ Team, Tenant string }

// IsShared reports whether o is the zero value.
func (o Owner) IsShared() bool { return o == Owner{} }

// Suffix returns what follows the metric name in the names of the owner's entries.
func (o Owner) Suffix() string {
	if o.IsShared() {
		return ""
	}
	return suffixStart + url.QueryEscape(o.Team) + "/" + url.QueryEscape(o.Tenant) + ")"
}

// Cut removes a result of Owner.Suffix from a name. If there is none, it returns the name and the zero Owner.
func Cut(name string) (metric string, _ Owner) {
	if !strings.HasSuffix(name, ")") {
		return name, Owner{}
	}
	metric, suffix, _ := strings.CutLast(name, suffixStart)
	team, tenant, _ := strings.Cut(strings.TrimSuffix(suffix, ")"), "/")

	var o Owner
	o.Team, _ = url.QueryUnescape(team)
	o.Tenant, _ = url.QueryUnescape(tenant)

	// Each owner must have only one spelling. This also detects the errors above.
	if metric+o.Suffix() != name {
		return name, Owner{}
	}
	return metric, o
}
