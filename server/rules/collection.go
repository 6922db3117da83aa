package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// storeTimeout limits each access to the metadata of a cluster.
const storeTimeout = 15 * time.Second

// Collection is the documents of one kind that a request uses: those of its team and tenant. It is valid until the
// request ends. All IDs of a kind must have the same number of percent-encoded path segments.
type Collection struct {
	c       *Catalog
	request context.Context
	kind    string
	client  document.Client
}

// For returns the collection of a request, after this node has received all earlier changes. An admin can select any
// team with the parameter team, and the parameter tenant selects the existing documents of a tenant.
func (c *Catalog) For(rc *fasthttp.RequestCtx, kind string) (*Collection, error) {
	collection, err := c.collectionOf(rc, kind, rc.QueryArgs())
	if err != nil {
		return nil, err
	}
	return collection, withTimeout(c.m.o.Node.SyncMetadata)
}

// collectionOf is For with the parameters in args. It does not wait for other nodes.
func (c *Catalog) collectionOf(request context.Context, kind string, args *fasthttp.Args) (*Collection, error) {
	client, err := document.ClientOf(request, args, c.o.TenantLabel)
	if err != nil {
		return nil, err
	}
	return &Collection{c: c, request: request, kind: kind, client: client}, nil
}

// nameOf returns the name of a new document with an ID.
func (c *Collection) nameOf(id string) document.Name {
	return document.Name{Kind: c.kind, Team: c.client.Team, Tenant: c.client.Tenant, ID: id}
}

func withTimeout(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	return f(ctx)
}

// visibility returns what the request can see of a document of any team and tenant.
func (c *Collection) visibility(d *Document) Visibility {
	if !c.client.CanOwn {
		return VisibleIfOwned
	}
	if c.client.IsAdmin && (c.client.Tenant == "" || c.client.Tenant == d.tenant) {
		return Visible
	}
	return c.c.Visibility(c.request, &d.Origin)
}

// has reports whether a document belongs to the collection.
func (c *Collection) has(d *Document) bool {
	isTenant := d.Tenant == c.client.Tenant || d.tenant == c.client.Tenant
	return d.Team == c.client.Team && isTenant && c.visibility(d) >= VisibleWithoutErrors
}

func (c *Collection) hasRecord(r *document.Record) bool { return c.has(documentOf(r)) }

// List returns the documents, sorted by ID.
func (c *Collection) List() []*Document {
	list := slices.DeleteFunc(c.c.Documents(c.kind), func(d *Document) bool { return !c.has(d) })
	slices.SortStableFunc(list, func(a, b *Document) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// Get returns the current version of a document.
func (c *Collection) Get(id string) (*Document, error) {
	for _, d := range c.c.Documents(c.kind) {
		if d.ID == id && c.has(d) {
			return d, nil
		}
	}
	return nil, document.ErrNotFound
}

// Versions returns the earlier versions of a document or, if id is empty, the last version of each deleted document.
// The newest is first.
func (c *Collection) Versions(id string) ([]versioned.Entry, error) {
	return c.c.store().Versions(c.nameOf(id), c.hasRecord)
}

// ReadVersion returns an earlier version of a document, without its groups.
func (c *Collection) ReadVersion(id, version string) (*Document, error) {
	r, err := c.c.store().ReadVersion(c.nameOf(id), version, c.hasRecord)
	if err != nil {
		return nil, err
	}
	return documentOf(r), r.Err
}

// Save validates and stores a document. Unless version is empty, it must be the current version, or "0" if the
// document does not exist. requested is the webhook for all its alerts. nil keeps the current one, and an empty one removes it.
func (c *Collection) Save(id, version string, text []byte, requested *Webhook) (*Document, error) {
	var previous *Webhook
	if d, err := c.Get(id); err == nil {
		previous = d.Webhook
	}

	hook, err := storedgroup.ResolveWebhook(requested, previous, &c.c.o.WebhookPolicy)
	if errors.Is(err, webhook.ErrForbiddenAddress) {
		c.c.o.Audit.WarnContext(c.request, "denied", "kind", c.kind, "id", id, "err", err)
	}
	if err == nil && hook != nil && previous == nil {
		err = checkDocumentWebhooks(c.c.m.o.Node)
	}
	if err != nil {
		return nil, document.Invalid(err)
	}
	return c.save(id, version, text, hook, false)
}

// save implements Save. sameExpressions means that the change only pauses rules or edits their other fields.
func (c *Collection) save(id, version string, text []byte, hook *Webhook, sameExpressions bool) (*Document, error) {
	origin, err := c.nextOrigin(id, sameExpressions)
	if err != nil {
		return nil, err
	}

	d := &Document{Origin: *origin, Saved: time.Now().Unix(), SavedBy: auth.Of(c.request).Name, Text: text, Webhook: hook}
	d.webhooks = webhooksOf(d)
	value, err := c.encode(d)
	if err != nil {
		return nil, document.Invalid(err)
	}
	if err := c.c.checkQuota(d); err != nil {
		return nil, err
	}

	return d, withTimeout(func(ctx context.Context) (err error) {
		d.Version, err = c.c.store().Put(ctx, d.name(), version, value)
		return err
	})
}

// NextOrigin returns the origin that Save would give a document, or an error if the request may not save it.
func (c *Collection) NextOrigin(id string) (*Origin, error) { return c.nextOrigin(id, false) }

func (c *Collection) nextOrigin(id string, sameExpressions bool) (*Origin, error) {
	if !c.client.CanOwn {
		return nil, auth.ErrNoTeam
	}

	origin := Origin{Kind: c.kind, Team: c.client.Team, Tenant: c.client.Tenant, ID: id, tenant: c.client.Tenant}
	previous, err := c.Get(id)
	if err == nil {
		origin = previous.Origin
	} else {
		previous = c.withKey(origin.key())
	}
	if previous != nil && c.visibility(previous) != Visible {
		return nil, fmt.Errorf("cannot change %.200q: %w", id, auth.ErrNarrowScope)
	}

	if previous == nil || !c.keepsOwner(previous, sameExpressions) {
		if origin.Owner, err = c.newOwner(&origin, ruleNames(previous)); err != nil {
			return nil, err
		}
	}
	origin.Owner = c.keepOwnership(origin.Owner, previous)
	return &origin, nil
}

func (c *Collection) withKey(key string) *Document {
	for _, d := range c.c.Documents(c.kind) {
		if d.Team == c.client.Team && d.key() == key {
			return d
		}
	}
	return nil
}

// keepsOwner reports whether a change leaves the scope of a document as it is. Pausing a rule for a colleague,
// or acting for another team or tenant, must not make it read more series. New expressions otherwise get the scope of
// the request, in which their author has tested them.
func (c *Collection) keepsOwner(d *Document, sameExpressions bool) bool {
	id, within := auth.Of(c.request), auth.ScopeOf(c.request)
	if d.Team != id.Team || d.tenant != within.Fixed().Get(c.c.o.TenantLabel) {
		return true
	}
	access, suspended := c.c.AccessOf(&d.Origin)
	return sameExpressions && suspended == nil && d.owner().Author != id.Author() && access.Scope.String() != within.String()
}

// newOwner returns the owner of a document that gets the scope of the request. If that is another team or tenant,
// a deleted document gets its last owner, because its expressions would otherwise read more series.
func (c *Collection) newOwner(o *Origin, previousRules []string) (*auth.Owner, error) {
	sameTenant := o.tenant == auth.ScopeOf(c.request).Fixed().Get(c.c.o.TenantLabel)
	if sameTenant && (o.Team == "" || o.Team == auth.Of(c.request).Team) {
		return auth.OwnerAfter(c.request, o.Owner, previousRules), nil
	}
	if versions, _ := c.Versions(o.ID); len(versions) > 0 {
		if last, err := c.ReadVersion(o.ID, versions[0].Version); err == nil && c.visibility(last) == Visible {
			return last.Owner, nil
		}
	}
	if !sameTenant {
		return nil, document.ErrOtherTenant
	}
	return auth.OwnerFor(c.request, o.Team)
}

// encode validates a document, sets its groups and exempt rules, and returns the value of its record.
func (c *Collection) encode(d *Document) (value []byte, err error) {
	if err := document.CheckSize(d.name(), d.Text); err != nil {
		return nil, err
	}

	c.c.mu.Lock()
	p, defaults := c.c.mu.parser, c.c.mu.defaults
	c.c.mu.Unlock()
	d.Groups, err = c.c.groupsOf(d, p, defaults)
	if err != nil {
		return nil, err
	}

	d.Owner = d.Owner.ExemptOnly(unchangedRules(d, c.withKey(d.key())))
	return document.Encode(d.Owner, d.SavedBy, d.Webhook, d.Text)
}

// checkQuota returns an error if saving d would increase the usage of its owner beyond a limit.
func (c *Catalog) checkQuota(d *Document) error {
	var current []document.Usage
	for _, other := range c.current() {
		current = append(current, other.usage())
	}
	return document.CheckQuota(d.usage(), current)
}

// Delete moves a document to the history. Unless version is empty, it must be the current version.
func (c *Collection) Delete(id, version string) error {
	if !c.client.CanOwn {
		return auth.ErrNoTeam
	}
	d, err := c.Get(id)
	if err != nil {
		return err
	}
	if c.visibility(d) != Visible {
		return fmt.Errorf("cannot delete %.200q: %w", id, auth.ErrNarrowScope)
	}

	var related []model.Change
	c.c.mu.Lock()
	if twin := d.record.Twin(c.c.recordLocked); twin != nil {
		related = append(related, model.Change{Key: twin.Key(), Delete: true})
	}
	c.c.mu.Unlock()
	for _, g := range d.Groups {
		related = append(related, model.Change{Key: g.checkpointKey(), Delete: true})
	}
	return withTimeout(func(ctx context.Context) error { return c.c.store().Delete(ctx, d.name(), version, related...) })
}

// checkDocumentWebhooks returns an error while a node would discard the messages of a Document.Webhook.
func checkDocumentWebhooks(node topology.Node) error {
	if _, hasOlderNode := node.PushGroupSupport(); hasOlderNode { // Both features are from version 0.9.0.
		return errors.New("an SLO cannot have a webhook until all nodes run version 0.9.0 or later; finish the upgrade first")
	}
	return nil
}
