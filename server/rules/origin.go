package rules

import (
	"cmp"
	"context"
	"path"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/document"
)

// Origin identifies a stored document and its owner. It is immutable.
type Origin struct {
	Kind   string      `json:"kind"`
	Team   string      `json:"team"`
	Tenant string      `json:"tenant,omitempty"` // of the request that created it
	ID     string      `json:"id"`
	Owner  *auth.Owner `json:"-"`

	// tenant is Tenant, or the tenant in the scope of Owner. Earlier versions set Tenant only from a header.
	tenant string
}

func (o *Origin) name() document.Name {
	return document.Name{Kind: o.Kind, Team: o.Team, Tenant: o.Tenant, ID: o.ID}
}

// key returns the key of the document's record.
func (o *Origin) key() string { return o.name().Key() }

// owner returns the zero value for a group of the operator, including one without an Origin.
func (o *Origin) owner() auth.Owner {
	if o == nil || o.Owner == nil {
		return auth.Owner{}
	}
	return *o.Owner
}

// Listed returns the origin for a response, with the tenant to which the document belongs.
func (o Origin) Listed() *Origin {
	o.Tenant = cmp.Or(o.Tenant, o.tenant)
	return &o
}

// SavedAccess returns the team and the scope with which a document was saved, which stand for its access while it
// is suspended.
func (o *Origin) SavedAccess() *auth.Access {
	access, _ := o.Owner.SavedAccess() // Catalog.AccessOf reports the error
	return access
}

// party returns the owner with whose other groups a group shares slots, memory and limits. That of the operator's
// groups is the zero value.
func (g *GroupSpec) party() fair.Party {
	switch {
	case g.subscription != nil:
		return g.subscription.Party
	case g.Origin != nil && g.Origin.Owner != nil:
		return fair.Of(g.Origin.Team, g.Origin.tenant)
	case g.Origin == nil && g.untrusted:
		return fair.Party{Group: "namespace " + path.Dir(g.File)}
	}
	return fair.Party{}
}

// memoryParty is party for an untrusted group. The memory of the operator's stored groups is limited too.
func (g *GroupSpec) memoryParty() fair.Party {
	if p := g.party(); p != (fair.Party{}) {
		return p
	}
	return fair.Party{Group: "operator"}
}

// accessOf returns what the groups of a document can do now. A nil Origin is the operator.
func (o *Options) accessOf(origin *Origin) (*auth.Access, error) {
	if origin == nil {
		return o.AccessOf(nil)
	}
	return o.AccessOf(origin.Owner)
}

// problem returns why a group is not evaluated, or nil.
func (o *Options) problem(g *GroupSpec) error {
	if g.invalid != nil {
		return g.invalid
	}
	_, err := o.accessOf(g.Origin)
	return err
}

// contextOf returns a context with the scope and the limits of an owner.
func (o *Options) contextOf(ctx context.Context, a *auth.Access) context.Context {
	return o.Quotas.ContextOf(a.Context(ctx), a.Caller)
}

// confineAlert is auth.Access.ConfineAlert for the labels of an alert, both of whose series must be in the scope.
func confineAlert(a *auth.Access, alert *labels.Builder) error {
	defer alert.Del(commonmodel.MetricNameLabel)
	if err := a.ConfineAlert(alert.Set(commonmodel.MetricNameLabel, alertsMetric)); err != nil {
		return err
	}
	return a.ConfineAlert(alert.Set(commonmodel.MetricNameLabel, forStateMetric))
}

// Visibility is how much a request can see of a group or an SLO, in addition to the results in its scope.
type Visibility int

// The visibilities, in ascending order.
const (
	// VisibleIfOwned applies to the documents of other teams and tenants. They are visible only with a result that
	// the request owns, and not through a shared selector.
	VisibleIfOwned Visibility = iota
	// VisibleIfInScope applies to the operator's groups. They are visible if they read or write only series in the scope.
	VisibleIfInScope
	// VisibleWithoutErrors applies to the documents of the request's team that read more series than the request.
	VisibleWithoutErrors
	// Visible includes errors and warnings. Such a document of its own team can also be changed by a request.
	Visible
)

// visibility returns what a request can see of the groups of an origin, which is nil for those that are not stored.
func (o *Options) visibility(request context.Context, origin *Origin) Visibility {
	within, team := auth.ScopeOf(request), auth.Of(request).Team
	if within == nil {
		return Visible
	}
	if origin == nil || origin.Team == "" && origin.owner().Scope == "" {
		return VisibleIfInScope
	}
	access, suspended := o.accessOf(origin)
	if suspended != nil {
		access = origin.SavedAccess()
	}
	switch {
	case team != origin.Team && team != "":
		return VisibleIfOwned
	case access.IsWithin(request):
		return Visible
	case team == "":
		return VisibleIfOwned
	case suspended != nil && (origin.tenant == "" || !within.Narrow(access.Scope).IsEmpty()): // Any editor can take it over.
		return Visible
	case access.IsVisibleTo(request):
		return VisibleWithoutErrors
	}
	return VisibleIfOwned
}
