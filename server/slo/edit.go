package slo

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// storedSLO is the response for one stored SLO.
type storedSLO struct {
	Name       string     `json:"name"`
	Tenant     string     `json:"tenant,omitempty"`
	Version    string     `json:"version"`
	Definition definition `json:"definition"`
	Warnings   []string   `json:"warnings,omitempty"`
}

func invalid(err error) error {
	return &query.Error{Kind: query.BadData, Err: fmt.Errorf("invalid SLO: %w", err)}
}

// serveStored returns, saves or deletes a stored SLO of the request's team.
func (a *API) serveStored(rc *fasthttp.RequestCtx) (*storedSLO, error) {
	if a.o.Catalog == nil {
		return nil, &query.Error{Kind: query.NotFound, Err: errors.New("this server does not store SLOs")}
	}
	name := routing.PathValue(rc)
	// Browsers, proxies and the server normalize paths, so the request would apply to an SLO with another name.
	if original, _ := url.PathUnescape(string(rc.URI().PathOriginal())); !strings.HasSuffix(original, "/slo/"+name) {
		return nil, invalid(errors.New(`name: must not start with a slash, or contain two slashes in a row, or "." or ".." between slashes`))
	}
	collection, err := a.o.Catalog.For(rc, kindName)
	if err != nil {
		return nil, err
	}
	id := url.PathEscape(name)
	version := string(rc.QueryArgs().Peek("version"))
	d, err := collection.Get(id)
	var warnings []string
	switch {
	case rc.IsPut():
		if warnings, err = a.checkSave(rc, collection, name, d); err == nil {
			d, err = save(collection, id, version, rc.PostBody())
		}
	case err != nil:
		err = &query.Error{Kind: query.NotFound, Err: errors.New("no stored SLO has this name; SLOs from the configuration file are read-only")}
	case rc.IsDelete():
		err = collection.Delete(id, version)
	}
	if err != nil {
		return nil, err
	}
	def, _ := decodeDefinition(d.Text) // the status reports an invalid document
	if d.Webhook != nil {
		def.Webhook = new(d.Webhook.Redacted())
	}
	return &storedSLO{Name: name, Tenant: d.Listed().Tenant, Version: d.Version, Definition: def, Warnings: warnings}, nil
}

// save stores the body of a request.
func save(collection *rules.Collection, id, version string, body []byte) (*rules.Document, error) {
	text, webhook, err := splitWebhook(body)
	if err != nil {
		return nil, invalid(err)
	}
	return collection.Save(id, version, text, webhook)
}

// checkSave validates the body of a request that replaces the current document, which is nil for a new SLO.
func (a *API) checkSave(rc *fasthttp.RequestCtx, collection *rules.Collection, name string, current *rules.Document) (warnings []string, _ error) {
	origin, err := collection.NextOrigin(url.PathEscape(name))
	if err != nil {
		return nil, err
	}
	access, err := a.o.Catalog.AccessOf(origin)
	if err != nil {
		return nil, invalid(err)
	}
	o, err := a.parseRequest(api.Context(context.Background(), rc), origin.Team, name, rc.PostBody())
	if err != nil {
		return nil, err
	}
	if err := o.checkScope(access); err != nil {
		return nil, invalid(err)
	}
	isNew := string(rc.QueryArgs().Peek("version")) == "0"
	if isNew && current != nil || a.nameIsTaken(o.within(access), current) {
		return nil, &query.Error{Kind: query.Conflict, Err: fmt.Errorf("an SLO named %q already exists; choose another name", name)}
	}
	return o.Warnings(), nil
}

// parseRequest validates a definition, and charges the read of ctx for its expressions.
func (a *API) parseRequest(ctx context.Context, team, name string, text []byte) (*Objective, error) {
	if d, err := decodeDefinition(text); err == nil {
		if _, err := budget.Of(ctx).ReserveParse(query.ParsedBytes(d.Good) + query.ParsedBytes(d.Total) + query.ParsedBytes(d.ErrorRatio)); err != nil {
			return nil, err
		}
	}
	o, err := parseStored(team, url.PathEscape(name), text, a.q.Parser())
	if err != nil {
		return nil, invalid(err)
	}
	return o, nil
}

// preview computes the status that an SLO would have, with the limits of the request and in the view that it selects.
func (a *API) preview(rc *fasthttp.RequestCtx) (*Status, error) {
	ctx, cancel := context.WithTimeout(api.Context(context.Background(), rc), a.o.Timeout)
	defer cancel()
	defer socket.Watch(rc.Conn(), life, cancel)()
	o, err := a.parseRequest(ctx, "", "preview", rc.QueryArgs().Peek("definition"))
	if err != nil {
		return nil, err
	}
	if a.o.Catalog != nil {
		access, err := a.o.Catalog.ViewOf(ctx, routing.Params{Request: rc}, o.expressions())
		if err != nil {
			return nil, err
		}
		if access != nil {
			ctx = access.Context(ctx)
		}
	}
	now := a.o.Clock.Now()
	status := a.status(ctx, o, nil, now)
	status.Warnings = append(status.Warnings, o.Warnings()...)
	a.setPreviewHistory(ctx, &status, o, now)
	return &status, nil
}
