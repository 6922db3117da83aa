package ruler

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/shard/model/budget"
)

type groupJSON struct {
	ID        string             `json:"id"`
	Team      string             `json:"team"`
	Tenant    string             `json:"tenant,omitempty"`
	Namespace string             `json:"namespace"`
	Version   string             `json:"version"`
	Saved     int64              `json:"saved"`              // Unix time
	Author    string             `json:"author,omitempty"`   // of the last change
	Scope     string             `json:"scope,omitempty"`    // with which it is evaluated
	ReadOnly  bool               `json:"readOnly,omitempty"` // its scope is wider than that of the request
	Error     string             `json:"error,omitempty"`    // why it is not evaluated
	Group     *storedgroup.Group `json:"group"`
}

type groupList struct {
	Groups []groupJSON `json:"groups"`
}

type versionList struct {
	Versions []document.OwnedVersion `json:"versions,omitzero"` // newest first
	Stored   *groupJSON              `json:"stored,omitempty"`  // instead, if one version was requested
}

// describe decodes a document for a response, without the URLs and secrets of its webhooks.
func describe(d *Document) groupJSON {
	g := d.decode()
	for _, r := range g.Rules {
		if r.Webhook != nil {
			*r.Webhook = r.Webhook.Redacted()
		}
	}

	namespace, _, _ := storedgroup.SplitID(d.ID) // The status has the error.
	status := d.Status()
	return groupJSON{
		ID:        d.ID,
		Team:      d.Team,
		Tenant:    d.EffectiveTenant,
		Namespace: namespace,
		Version:   d.Version,
		Saved:     d.Saved,
		Author:    d.SavedBy,
		Scope:     status.Scope,
		ReadOnly:  status.ReadOnly,
		Error:     status.Error,
		Group:     g,
	}
}

// serveYAML responds in Mimir's format. It reports webhooks and the rules that are not evaluated in comments, so
// that the result is also a valid rule file for other tools.
func (r *Request) serveYAML(rc *fasthttp.RequestCtx, s selection) error {
	list, err := r.documents(s)
	if errors.Is(err, document.ErrNotFound) {
		return r.serveListedGroup(rc, s)
	}
	if err != nil {
		return err
	}
	if err := reserveList(rc, list); err != nil {
		return err
	}

	// The encoder needs hundreds of bytes per value, so each group is encoded separately.
	var body []byte
	var namespace string
	for _, d := range list {
		j := describe(d)
		if j.Error != "" && len(rc.Response.Header.Peek("Warning")) == 0 {
			rc.Response.Header.Set("Warning", fmt.Sprintf("299 - %+.600q", "group "+j.Group.Name+" is not evaluated: "+j.Error))
		}

		var value any = j.Group
		if s.name == "" {
			value = []*storedgroup.Group{j.Group}
			if j.Namespace != namespace {
				body = fmt.Appendf(body, "%+q:\n", j.Namespace)
				namespace = j.Namespace
			}
		}

		body = append(body, j.comments()...)
		for i := range j.Group.Rules {
			j.Group.Rules[i].Paused = nil
			j.Group.Rules[i].Webhook = nil
		}
		text, err := yaml.Marshal(value)
		if err != nil {
			return err
		}
		body = append(body, text...)
	}

	if len(list) == 0 {
		body = []byte("{}\n")
	}
	sendYAML(rc, body)
	return nil
}

// comments returns a YAML comment for each reason why rules of the group are not evaluated, and for each webhook.
func (j *groupJSON) comments() (text []byte) {
	if j.Error != "" {
		text = fmt.Appendf(text, "# NOT EVALUATED: %+q\n", j.Error)
	}
	for _, r := range j.Group.Rules {
		if r.Paused != nil {
			text = fmt.Appendf(text, "# PAUSED: %+q\n", r.Name())
		}
		if r.Webhook != nil {
			text = fmt.Appendf(text, "# WEBHOOK: %+q notifies %+q\n", r.Alert, r.Webhook.Target)
		}
	}
	return text
}

// serveList responds with the groups of all teams and tenants that the client can manage, unless it specifies one.
func (r *Request) serveList(rc *fasthttp.RequestCtx, _ selection) error {
	documents := r.Groups.Managed(r.listsAllTeams(rc))
	if err := reserveList(rc, documents); err != nil {
		return err
	}

	list := groupList{Groups: make([]groupJSON, len(documents))}
	for i, d := range documents {
		list.Groups[i] = describe(d)
	}
	sendJSON(rc, fasthttp.StatusOK, list, nil)
	return nil
}

// listsAllTeams reports whether a request for a list covers all teams.
func (r *Request) listsAllTeams(rc *fasthttp.RequestCtx) bool {
	return r.Client.IsAdmin && !rc.QueryArgs().Has("team")
}

// serveVersions responds with one earlier version of a group, with the list of its versions, or with the deleted groups.
func (r *Request) serveVersions(rc *fasthttp.RequestCtx, _ selection) (err error) {
	id := string(rc.QueryArgs().Peek("id"))
	version := versionOf(rc)

	var list versionList
	switch {
	case version != "":
		list.Stored, err = r.describeVersion(id, version)
	case id != "":
		list.Versions, err = r.versions(id)
	default:
		list.Versions, err = r.Groups.Deleted(r.listsAllTeams(rc))
	}
	if err != nil {
		return err
	}

	sendJSON(rc, fasthttp.StatusOK, list, nil)
	return nil
}

func (r *Request) describeVersion(id, version string) (*groupJSON, error) {
	d, err := r.Groups.ReadVersion(id, version)
	if err != nil {
		return nil, err
	}
	return new(describe(d)), nil
}

func (r *Request) versions(id string) ([]document.OwnedVersion, error) {
	entries, err := r.Groups.Versions(id)
	list := make([]document.OwnedVersion, len(entries))
	for i, e := range entries {
		list[i] = document.OwnedVersion{Entry: e, Team: r.Client.Team, Tenant: r.Client.Tenant}
	}
	return list, err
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
