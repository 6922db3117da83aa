package rules

import (
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/ruler"
)

// groupKind is the Kind of the Ruler's documents. Their text is the JSON of a storedgroup.Group.
const groupKind = "groups"

// Ruler serves Mimir's ruler API, and the versions of its groups as JSON. It is safe for concurrent use.
type Ruler struct{ Catalog *Catalog }

// open returns the dependencies of package ruler for one request.
func (r Ruler) open(rc *fasthttp.RequestCtx) (*ruler.Request, error) {
	c, err := r.Catalog.For(rc, groupKind)
	if err != nil {
		return nil, err
	}

	o := &r.Catalog.o
	return &ruler.Request{
		Client:        c.client,
		Groups:        rulerGroups{c},
		FindListed:    c.findListed,
		Outbox:        o.Store,
		WebhookPolicy: &o.WebhookPolicy,
		Audit:         o.Audit,
		Alertmanagers: o.Alertmanagers,
	}, nil
}

// rulerGroups implements ruler.Collection.
type rulerGroups struct{ *Collection }

func (g rulerGroups) List() []*ruler.Document { return g.withStatus(g.Collection.List()...) }

func (g rulerGroups) Get(id string) (*ruler.Document, error) {
	d, err := g.Collection.Get(id)
	if err != nil {
		return nil, err
	}
	return g.withStatus(d)[0], nil
}

func (g rulerGroups) Save(id, version string, text []byte, sameExpressions bool) (string, error) {
	d, err := g.save(id, version, text, nil, sameExpressions)
	if err != nil {
		return "", err
	}
	return d.Version, nil
}

func (g rulerGroups) ReadVersion(id, version string) (*ruler.Document, error) {
	d, err := g.Collection.ReadVersion(id, version)
	if err != nil {
		return nil, err
	}
	return g.withStatus(d)[0], nil
}

func (g rulerGroups) Managed(allTeams bool) []*ruler.Document {
	documents := slices.DeleteFunc(g.c.Documents(groupKind), func(d *Document) bool { return !g.manages(d, allTeams) })
	return g.withStatus(documents...)
}

func (g rulerGroups) Deleted(allTeams bool) ([]document.OwnedVersion, error) {
	teams := []string{g.client.Team}
	if allTeams {
		teams = g.c.store().TeamsWithHistory(groupKind)
	}

	var current []*document.Record
	for _, d := range g.c.Documents(groupKind) {
		current = append(current, d.record)
	}
	return g.c.store().Deleted(groupKind, teams, current, func(r *document.Record) bool { return g.manages(documentOf(r), allTeams) })
}

// manages reports whether a document is in the result of Managed.
func (g rulerGroups) manages(d *Document, allTeams bool) bool {
	isTeam := allTeams || d.Team == g.client.Team
	isTenant := g.client.Tenant == "" || d.tenant == g.client.Tenant
	return isTeam && isTenant && g.visibility(d) >= VisibleWithoutErrors
}

// withStatus converts documents for package ruler.
func (g rulerGroups) withStatus(documents ...*Document) []*ruler.Document {
	list := make([]*ruler.Document, len(documents))
	for i, d := range documents {
		list[i] = &ruler.Document{Record: d.record, Status: func() ruler.Status { return g.status(d) }}
	}
	return list
}

func (g rulerGroups) status(d *Document) ruler.Status {
	status := ruler.Status{Scope: d.owner().Scope, ReadOnly: g.visibility(d) != Visible, Error: text(g.c.Problem(d))}
	if access, err := g.c.AccessOf(&d.Origin); err == nil {
		status.Scope = access.Scope.String()
	}
	return status
}
