package ruler

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/webhook"
)

type changedGroup struct {
	ID      string `json:"id,omitempty"` // both are empty after a deletion
	Version string `json:"version,omitempty"`
}

func (r *Request) serveSave(rc *fasthttp.RequestCtx, s selection) error {
	saved, warnings, err := r.save(rc, s.namespace)
	if errors.Is(err, webhook.ErrForbiddenAddress) {
		r.Audit.WarnContext(rc, "denied", "method", string(rc.Method()), "path", string(rc.Path()), "remote", rc.RemoteAddr().String(), "err", err)
	}
	if err != nil {
		return err
	}

	sendJSON(rc, fasthttp.StatusAccepted, saved, warnings)
	return nil
}

// save stores the group in the body of a request.
func (r *Request) save(rc *fasthttp.RequestCtx, namespace string) (_ changedGroup, warnings []string, _ error) {
	g, err := storedgroup.Decode(rc.PostBody())
	err = errors.Join(storedgroup.CheckName("namespace", namespace), err)
	if err != nil {
		return changedGroup{}, nil, document.Invalid(err)
	}
	if err := r.checkNotReadOnly(rc, selection{namespace, g.Name}); err != nil {
		return changedGroup{}, nil, err
	}

	// Keep the extensions that the client has omitted.
	id := storedgroup.ID(namespace, g.Name)
	previous := &storedgroup.Group{}
	if d, err := r.Groups.Get(id); err == nil {
		previous = d.decode()
	}
	g.KeepPaused(previous)
	removed := g.KeepWebhooks(previous)
	err = g.ResolveWebhooks(previous, r.WebhookPolicy, func() []storedgroup.Webhook { return r.earlierWebhooks(id) })
	if err != nil {
		return changedGroup{}, nil, document.Invalid(err)
	}
	warnings = append(warnRemoved(removed), r.warnUnresolved(previous, g)...)

	text, err := json.Marshal(g)
	if err != nil {
		return changedGroup{}, nil, err
	}
	sameExpressions := slices.EqualFunc(g.Rules, previous.Rules, func(a, b storedgroup.Rule) bool { return a.Expr == b.Expr })
	version, err := r.Groups.Save(id, versionOf(rc), text, sameExpressions)
	if err != nil {
		return changedGroup{}, nil, err
	}
	return changedGroup{ID: id, Version: version}, slices.Concat(warnings, r.warnUnnotified(g), warnChangingLabels(g)), nil
}

// earlierWebhooks returns the webhooks of those earlier versions of a group that the client could change.
func (r *Request) earlierWebhooks(id string) []storedgroup.Webhook {
	var list []storedgroup.Webhook
	versions, _ := r.Groups.Versions(id) // Without them, the webhook is reported as unknown.
	for _, v := range versions {
		d, err := r.Groups.ReadVersion(id, v.Version)
		if err == nil && !d.Status().ReadOnly {
			list = append(list, storedgroup.WebhooksIn(d.Text)...)
		}
	}
	return list
}

func (r *Request) serveDelete(rc *fasthttp.RequestCtx, s selection) (err error) {
	var warnings []string
	if s.name != "" {
		warnings, err = r.deleteGroup(rc, s)
	} else {
		warnings, err = r.deleteNamespace(rc, s)
	}
	if err != nil {
		return err
	}

	sendJSON(rc, fasthttp.StatusAccepted, changedGroup{}, warnings)
	return nil
}

func (r *Request) deleteGroup(rc *fasthttp.RequestCtx, s selection) (warnings []string, _ error) {
	if err := r.checkNotReadOnly(rc, s); err != nil {
		return nil, err
	}

	if d, err := r.Groups.Get(s.id()); err == nil {
		warnings = r.warnDeleted(d)
	}
	return warnings, r.Groups.Delete(s.id(), versionOf(rc))
}

func (r *Request) deleteNamespace(rc *fasthttp.RequestCtx, s selection) (warnings []string, _ error) {
	if versionOf(rc) != "" {
		return nil, api.BadParam("version", errors.New("a namespace has no version"))
	}
	if !r.Client.CanOwn {
		return nil, auth.ErrNoTeam
	}
	list, err := r.documents(s)
	if err != nil {
		return nil, err
	}

	for i, d := range list {
		warnings = append(warnings, r.warnDeleted(d)...)
		err := r.Groups.Delete(d.ID, "")
		if err != nil && !errors.Is(err, document.ErrNotFound) {
			return nil, fmt.Errorf("deleted only %d of %d groups: %w", i, len(list), err)
		}
	}
	return warnings, nil
}
