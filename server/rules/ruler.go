package rules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const pathStoredGroups = "/api/v1/rule_groups"

// Ruler serves Mimir's ruler API, and the versions of its groups as JSON. It is safe for concurrent use.
type Ruler struct{ Catalog *Catalog }

type storedGroupJSON struct {
	ID        string       `json:"id"`
	Team      string       `json:"team"`
	Tenant    string       `json:"tenant,omitempty"`
	Namespace string       `json:"namespace"`
	Version   string       `json:"version"`
	Saved     int64        `json:"saved"`              // Unix time
	Author    string       `json:"author,omitempty"`   // of the last change
	Scope     string       `json:"scope,omitempty"`    // with which it is evaluated
	ReadOnly  bool         `json:"readOnly,omitempty"` // its scope is wider than that of the request
	Error     string       `json:"error,omitempty"`    // why it is not evaluated
	Group     *storedGroup `json:"group"`
}

type storedGroupList struct {
	Groups []storedGroupJSON `json:"groups"`
}

type groupVersionList struct {
	Versions []ownedVersion   `json:"versions,omitzero"` // newest first
	Stored   *storedGroupJSON `json:"stored,omitempty"`  // instead, if one version was requested
}

type changedGroup struct {
	ID      string `json:"id,omitempty"` // both are empty after a deletion
	Version string `json:"version,omitempty"`
}

// groupAction responds to a request for the selected groups of a collection.
type groupAction func(*fasthttp.RequestCtx, *Collection, selection) error

// handler returns a handler that applies an action to the groups that a request selects.
func (r Ruler) handler(selectFrom groupSelector, action groupAction) fasthttp.RequestHandler {
	serve := func(rc *fasthttp.RequestCtx) error {
		c, err := r.Catalog.For(rc, groupKind)
		if err != nil {
			return err
		}
		selected, err := selectFrom(rc, c)
		if err != nil {
			return err
		}
		return action(rc, c, selected)
	}
	return func(rc *fasthttp.RequestCtx) {
		if err := serve(rc); err != nil {
			Fail(rc, err)
		}
	}
}

func versionOf(rc *fasthttp.RequestCtx) string { return string(rc.QueryArgs().Peek("version")) }

func (r Ruler) writeList(rc *fasthttp.RequestCtx, c *Collection, _ selection) error {
	data, err := r.list(rc, c)
	if err == nil {
		succeed(rc, fasthttp.StatusOK, data)
	}
	return err
}

func (r Ruler) writeVersions(rc *fasthttp.RequestCtx, c *Collection, _ selection) error {
	data, err := r.versions(rc, c, string(rc.QueryArgs().Peek("id")), versionOf(rc))
	if err == nil {
		succeed(rc, fasthttp.StatusOK, data)
	}
	return err
}

func saveSelection(rc *fasthttp.RequestCtx, c *Collection, s selection) error {
	data, warnings, err := saveGroup(c, s.namespace, versionOf(rc), rc.PostBody())
	if errors.Is(err, webhook.ErrForbiddenAddress) {
		c.c.o.Audit.WarnContext(rc, "denied", "method", string(rc.Method()), "path", string(rc.Path()), "remote", rc.RemoteAddr().String(), "err", err)
	}
	if err != nil {
		return err
	}
	acceptChange(rc, data, warnings)
	return nil
}

func acceptChange(rc *fasthttp.RequestCtx, data changedGroup, warnings []string) {
	response := map[string]any{"status": "success", "data": data}
	if len(warnings) > 0 {
		response["warnings"] = warnings
	}
	httpjson.Write(rc, fasthttp.StatusAccepted, response)
}

func deleteSelection(rc *fasthttp.RequestCtx, c *Collection, s selection) error {
	warnings, err := deleteGroups(c, s.namespace, s.name, versionOf(rc))
	if err == nil {
		acceptChange(rc, changedGroup{}, warnings)
	}
	return err
}

// selectGroups returns one group, the groups of a namespace if name is empty, or all groups if both are empty.
func selectGroups(c *Collection, namespace, name string) ([]*Document, error) {
	if name != "" {
		d, err := c.Get(groupID(namespace, name))
		return []*Document{d}, err
	}
	prefix := groupID(namespace, "")
	list := slices.DeleteFunc(c.List(), func(d *Document) bool { return namespace != "" && !strings.HasPrefix(d.ID, prefix) })
	if len(list) == 0 && namespace != "" {
		return nil, errNoGroups
	}
	return list, nil
}

// writeGroups responds in Mimir's format. It reports webhooks and the rules that are not evaluated in comments, so
// that the result is also a valid rule file for other tools.
func writeGroups(rc *fasthttp.RequestCtx, c *Collection, s selection) error {
	list, err := selectGroups(c, s.namespace, s.name)
	if errors.Is(err, errNoDocument) {
		return writeListedGroup(rc, c, s)
	}
	if err != nil {
		return err
	}
	if err := reserveList(rc, list); err != nil {
		return err
	}
	var body []byte
	var previous string
	for _, d := range list { // The encoder needs hundreds of bytes per value, so each group is encoded separately.
		j := c.describe(d)
		comments := j.comments()
		for i := range j.Group.Rules {
			j.Group.Rules[i].Paused = nil
			j.Group.Rules[i].Webhook = nil
		}
		if j.Error != "" && len(rc.Response.Header.Peek("Warning")) == 0 {
			rc.Response.Header.Set("Warning", fmt.Sprintf("299 - %+.600q", "group "+j.Group.Name+" is not evaluated: "+j.Error))
		}
		var out any = j.Group
		if s.name == "" {
			out = []*storedGroup{j.Group}
			if j.Namespace != previous {
				body = fmt.Appendf(body, "%+q:\n", j.Namespace)
				previous = j.Namespace
			}
		}
		text, err := yaml.Marshal(out)
		if err != nil {
			return err
		}
		body = append(body, comments...)
		body = append(body, text...)
	}
	if len(list) == 0 {
		body = []byte("{}\n")
	}
	sendYAML(rc, body)
	return nil
}

func sendYAML(rc *fasthttp.RequestCtx, body []byte) {
	rc.SetContentType("application/yaml")
	rc.Response.Header.Set("X-Content-Type-Options", "nosniff")
	rc.Response.SwapBody(body)
}

// comments returns a YAML comment for each reason why rules of the group are not evaluated, and for each webhook.
func (j *storedGroupJSON) comments() (text []byte) {
	if j.Error != "" {
		text = fmt.Appendf(text, "# NOT EVALUATED: %+q\n", j.Error)
	}
	for _, r := range j.Group.Rules {
		if r.Paused != nil {
			text = fmt.Appendf(text, "# PAUSED: %+q\n", r.Record+r.Alert)
		}
		if r.Webhook != nil {
			text = fmt.Appendf(text, "# WEBHOOK: %+q notifies %+q\n", r.Alert, r.Webhook.Target)
		}
	}
	return text
}

// reserveList charges a request for decoding documents and encoding them in its response.
func reserveList(rc *fasthttp.RequestCtx, list []*Document) error {
	const bytesPerByte = 8
	var size int64
	for _, d := range list {
		size += int64(len(d.Text))
	}
	return budget.Of(api.Context(context.Background(), rc)).Reserve(bytesPerByte * size)
}

func saveGroup(c *Collection, namespace, version string, body []byte) (_ changedGroup, warnings []string, _ error) {
	g, err := decodeGroup(body)
	err = errors.Join(checkName("namespace", namespace), err)
	if err != nil {
		return changedGroup{}, nil, invalid(err)
	}
	if err := c.checkNotReadOnly(selection{namespace, g.Name}); err != nil {
		return changedGroup{}, nil, err
	}
	id := groupID(namespace, g.Name)
	previous := &storedGroup{}
	if d, err := c.Get(id); err == nil {
		previous = decodeStored(d)
	}
	g.keepPaused(previous)
	warnings = g.keepWebhooks(previous)
	if err := c.resolveWebhooks(id, g, previous); err != nil {
		return changedGroup{}, nil, err
	}
	warnings = append(warnings, c.c.warnUnresolved(previous, g)...)
	text, err := json.Marshal(g)
	if err != nil {
		return changedGroup{}, nil, err
	}
	sameExpressions := slices.EqualFunc(g.Rules, previous.Rules, func(a, b storedRule) bool { return a.Expr == b.Expr })
	d, err := c.save(id, version, text, sameExpressions)
	if err != nil {
		return changedGroup{}, nil, err
	}
	return changedGroup{id, d.Version}, append(warnings, c.c.warnUnnotified(g)...), nil
}

func deleteGroups(c *Collection, namespace, name, version string) (warnings []string, _ error) {
	if name != "" {
		if err := c.checkNotReadOnly(selection{namespace, name}); err != nil {
			return nil, err
		}
		id := groupID(namespace, name)
		if d, err := c.Get(id); err == nil {
			warnings = c.c.warnDeleted(d)
		}
		return warnings, c.Delete(id, version)
	} else if version != "" {
		return nil, api.BadParam("version", errors.New("a namespace has no version"))
	} else if !c.canOwn {
		return nil, auth.ErrNoTeam
	}
	list, err := selectGroups(c, namespace, "")
	for i, d := range list {
		warnings = append(warnings, c.c.warnDeleted(d)...)
		if err := c.Delete(d.ID, ""); err != nil && !errors.Is(err, errNoDocument) {
			return nil, fmt.Errorf("deleted only %d of %d groups: %w", i, len(list), err)
		}
	}
	return warnings, err
}

// listsAllTeams reports whether a request for a list covers all teams.
func listsAllTeams(rc *fasthttp.RequestCtx, c *Collection) bool {
	return c.isAdmin && !rc.QueryArgs().Has("team")
}

// isListed reports whether a document is in a list, which has all teams and tenants that the request can manage, unless
// it specifies one.
func isListed(rc *fasthttp.RequestCtx, c *Collection, d *Document) bool {
	isTeam := d.Team == c.origin.Team || listsAllTeams(rc, c)
	isTenant := c.origin.Tenant == "" || d.tenant == c.origin.Tenant
	return isTeam && isTenant && c.visibility(d) >= VisibleWithoutErrors
}

func (r Ruler) list(rc *fasthttp.RequestCtx, c *Collection) (storedGroupList, error) {
	documents := slices.DeleteFunc(r.Catalog.Documents(groupKind), func(d *Document) bool { return !isListed(rc, c, d) })
	if err := reserveList(rc, documents); err != nil {
		return storedGroupList{}, err
	}
	out := storedGroupList{make([]storedGroupJSON, len(documents))}
	for i, d := range documents {
		out.Groups[i] = c.describe(d)
	}
	return out, nil
}

func (r Ruler) deleted(rc *fasthttp.RequestCtx, c *Collection) (groupVersionList, error) {
	teams := []string{c.origin.Team}
	if listsAllTeams(rc, c) {
		teams = r.Catalog.teamsWithHistory(groupKind)
	}
	list, err := r.Catalog.deleted(groupKind, teams, func(d *Document) bool { return isListed(rc, c, d) })
	return groupVersionList{Versions: list}, err
}

func (r Ruler) versions(rc *fasthttp.RequestCtx, c *Collection, id, version string) (groupVersionList, error) {
	if id == "" && version == "" {
		return r.deleted(rc, c)
	}
	if version == "" {
		entries, err := c.Versions(id)
		list := make([]ownedVersion, len(entries))
		for i, e := range entries {
			list[i] = ownedVersion{Entry: e, Team: c.origin.Team, Tenant: c.origin.Tenant}
		}
		return groupVersionList{Versions: list}, err
	}
	d, err := c.ReadVersion(id, version)
	if err != nil {
		return groupVersionList{}, err
	}
	return groupVersionList{Stored: new(c.describe(d))}, nil
}

// describe decodes a document for a response, without the URLs and secrets of its webhooks.
func (c *Collection) describe(d *Document) storedGroupJSON {
	namespace, _, _ := splitGroupID(d.ID) // d.Err has the error
	g := decodeStored(d)
	for _, r := range g.Rules {
		if r.Webhook != nil {
			*r.Webhook = r.Webhook.redacted()
		}
	}
	j := storedGroupJSON{ID: d.ID, Team: d.Team, Tenant: d.tenant, Namespace: namespace, Version: d.Version, Saved: d.Saved, Author: d.SavedBy,
		Scope: d.owner().Scope, ReadOnly: c.visibility(d) != Visible, Error: text(c.c.Problem(d)), Group: g}
	if access, err := c.c.AccessOf(&d.Origin); err == nil {
		j.Scope = access.Scope.String()
	}
	return j
}
