package rules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// storeTimeout limits each access to the metadata of a cluster.
	storeTimeout = 15 * time.Second
	// maxDocumentSize is the maximum size of a document's text.
	maxDocumentSize = 256 << 10
	// maxKeySize leaves space for the version in the keys of the history.
	maxKeySize = model.MaxRecordKey - 32
	// The limits of each owner, for all kinds together; see fair.Share. Concurrent saves can exceed them by one document each.
	maxTeamDocuments = 2000
	maxTeamRules     = 20_000
	maxTeamBytes     = 8 << 20
	maxTeamWebhooks  = 1000
)

// Collection is the documents of one kind that a request uses: those of its team and tenant. It is valid until the
// request ends. All IDs of a kind must have the same number of percent-encoded path segments.
type Collection struct {
	c       *Catalog
	request context.Context
	origin  Origin // without an ID and owner
	canOwn  bool
	isAdmin bool          // it can act for any team
	set     versioned.Set // of the team
}

// For returns the collection of a request, after this node has received all earlier changes. An admin can select any
// team with the parameter team, and the parameter tenant selects the existing documents of a tenant.
func (c *Catalog) For(rc *fasthttp.RequestCtx, kind string) (*Collection, error) {
	collection, err := c.collectionOf(rc, kind, rc.QueryArgs())
	if err != nil {
		return nil, err
	}
	return collection, withTimeout(c.o.Sync)
}

// collectionOf is For with the parameters in args. It does not wait for other nodes.
func (c *Catalog) collectionOf(request context.Context, kind string, args *fasthttp.Args) (*Collection, error) {
	id := auth.Of(request)
	within := auth.ScopeOf(request)
	origin := Origin{Kind: kind, Team: id.Team, Tenant: within.Fixed().Get(c.o.TenantLabel)}
	// Mimir's clients select a tenant with a header, and expect each tenant to have its own namespaces.
	tenant := scope.New([]*labels.Matcher{{Type: labels.MatchEqual, Name: c.o.TenantLabel, Value: origin.Tenant}})
	unrestricted := within == nil || id.Scope == nil && origin.Tenant != "" && within.String() == tenant.String()
	isAdmin := unrestricted && id.Role == auth.Admin
	if args.Has("team") {
		origin.Team = string(args.Peek("team"))
	}
	if origin.Team != id.Team && !isAdmin {
		return nil, versioned.ErrOtherTeam
	}
	if selected := string(args.Peek("tenant")); selected != "" && origin.Tenant == "" {
		origin.Tenant = selected
	} else if selected != "" && selected != origin.Tenant {
		return nil, errOtherTenant
	}
	set := c.setOf(kind, origin.Team)
	return &Collection{c: c, request: request, origin: origin, canOwn: id.Team != "" || unrestricted, isAdmin: isAdmin, set: set}, nil
}

// setOf returns the documents of a team, with those of all its tenants.
func (c *Catalog) setOf(kind, team string) versioned.Set {
	path := kind + "/" + url.PathEscape(team) + "/"
	describe := func(r *model.Record, e *versioned.Entry) { e.Author = c.decodeDocument(r.Key, "", r.Value).SavedBy }
	return versioned.Set{
		Store:         c.o.Store,
		Table:         documentTable,
		Prefix:        documentPrefix + path,
		HistoryTable:  historyTable,
		HistoryPrefix: historyPrefix + path,
		Describe:      describe,
		HasTenants:    true,
	}
}

func withTimeout(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	return f(ctx)
}

// setID returns the ID of a document in Collection.set.
func (o *Origin) setID() string { return url.PathEscape(o.Tenant) + "/" + o.ID }

// visibility returns what the request can see of a document of any team and tenant.
func (c *Collection) visibility(d *Document) Visibility {
	if !c.canOwn {
		return VisibleIfOwned
	}
	if c.isAdmin && (c.origin.Tenant == "" || c.origin.Tenant == d.tenant) {
		return Visible
	}
	return c.c.Visibility(c.request, &d.Origin)
}

// has reports whether a document belongs to the collection.
func (c *Collection) has(d *Document) bool {
	return d.Team == c.origin.Team && (d.Tenant == c.origin.Tenant || d.tenant == c.origin.Tenant) && c.visibility(d) >= VisibleWithoutErrors
}

// List returns the documents, sorted by ID.
func (c *Collection) List() []*Document {
	list := slices.DeleteFunc(c.c.Documents(c.origin.Kind), func(d *Document) bool { return !c.has(d) })
	slices.SortStableFunc(list, func(a, b *Document) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// Get returns the current version of a document.
func (c *Collection) Get(id string) (*Document, error) {
	for _, d := range c.c.Documents(c.origin.Kind) {
		if d.ID == id && c.has(d) {
			return d, nil
		}
	}
	return nil, errNoDocument
}

// Save validates and stores a document. Unless version is empty, it must be the current version, or "0" if the
// document does not exist.
func (c *Collection) Save(id, version string, text []byte) (*Document, error) {
	return c.save(id, version, text, false)
}

// save implements Save. sameExpressions means that the change only pauses rules or edits their other fields.
func (c *Collection) save(id, version string, text []byte, sameExpressions bool) (*Document, error) {
	origin, err := c.nextOrigin(id, sameExpressions)
	if err != nil {
		return nil, err
	}
	d := &Document{Origin: *origin, Saved: time.Now().Unix(), SavedBy: auth.Of(c.request).Name, Text: text}
	d.webhooks = webhooksOf(d)
	value, err := c.encode(d)
	if err != nil {
		return nil, invalid(err)
	}
	if err := c.checkLimits(d); err != nil {
		return nil, err
	}
	if len(d.webhooks) > 0 {
		if err := withTimeout(c.c.o.EnableWebhooks); err != nil {
			return nil, fmt.Errorf("rules cannot have a webhook yet: %w", err)
		}
	}
	if err := withTimeout(c.c.o.CheckRelease); err != nil {
		return nil, fmt.Errorf("rules cannot be stored yet: %w", err)
	}
	return d, c.change(d.setID(), version, func(ctx context.Context, rev uint64) error {
		rev, err := c.set.Put(ctx, d.setID(), rev, value)
		d.Version = strconv.FormatUint(rev, 10)
		return err
	})
}

// NextOrigin returns the origin that Save would give a document, or an error if the request may not save it.
func (c *Collection) NextOrigin(id string) (*Origin, error) { return c.nextOrigin(id, false) }

func (c *Collection) nextOrigin(id string, sameExpressions bool) (*Origin, error) {
	if !c.canOwn {
		return nil, auth.ErrNoTeam
	}
	origin := c.origin
	origin.ID = id
	origin.tenant = origin.Tenant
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
	for _, d := range c.c.Documents(c.origin.Kind) {
		if d.Team == c.origin.Team && d.key() == key {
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
		return nil, errOtherTenant
	}
	return auth.OwnerFor(c.request, o.Team)
}

// encode validates a document, sets its groups and exempt rules, and returns the value of its record.
func (c *Collection) encode(d *Document) (value []byte, err error) {
	if len(d.key()) > maxKeySize {
		return nil, fmt.Errorf("the name is %d bytes too long", len(d.key())-maxKeySize)
	} else if len(d.Text) > maxDocumentSize {
		return nil, errTooLarge()
	}
	c.c.mu.Lock()
	p, defaults := c.c.mu.parser, c.c.mu.defaults
	c.c.mu.Unlock()
	if d.Groups, err = c.c.groupsOf(d, p, defaults); err != nil {
		return nil, err
	}
	d.Owner = d.Owner.ExemptOnly(unchangedRules(d, c.withKey(d.key())))
	header, err := json.Marshal(documentHeader{d.Owner, d.SavedBy})
	if err != nil {
		return nil, err
	}
	if value, err = versioned.Pack(slices.Concat(header, []byte("\n"), d.Text)); len(value) > versioned.MaxPacked || len(header) > maxDocumentSize {
		return nil, errTooLarge()
	}
	return value, err
}

func errTooLarge() error {
	return fmt.Errorf("the maximum size is %d KiB, and %d KiB after compression; split the rules into several groups", maxDocumentSize>>10, versioned.MaxPacked>>10)
}

// usage is an amount of stored documents.
type usage struct{ documents, rules, bytes, webhooks int }

func (u *usage) add(d *Document) {
	u.documents++
	u.bytes += len(d.Text)
	u.webhooks += len(d.webhooks)
	for _, g := range d.Groups {
		u.rules += len(g.Rules)
	}
}

// checkLimits returns an error if saving d would increase what its owner uses beyond a limit.
func (c *Collection) checkLimits(d *Document) error {
	var before, after, others usage
	after.add(d)
	for _, o := range c.c.current() {
		switch {
		case o.Team != d.Team:
		case o.tenant != d.tenant:
			others.add(o)
		case o.key() != d.key():
			after.add(o)
			fallthrough
		default:
			before.add(o)
		}
	}
	if d.Team == "" && d.tenant == "" { // Tenants cannot block the operator.
		others = usage{}
	}
	if after.documents > max(before.documents, fair.Share(maxTeamDocuments, others.documents)) ||
		after.rules > max(before.rules, fair.Share(maxTeamRules, others.rules)) ||
		after.bytes > max(before.bytes, fair.Share(maxTeamBytes, others.bytes)) {
		return fmt.Errorf("limit of stored rules reached (%d groups, %d rules or %d MiB per team or tenant, or fewer if the team's other tenants have many); "+
			"delete some, or move them to rule-files", maxTeamDocuments, maxTeamRules, maxTeamBytes>>20)
	}
	if after.webhooks > max(before.webhooks, fair.Share(maxTeamWebhooks, others.webhooks)) {
		return fmt.Errorf("limit of rules with a webhook reached (%d per team or tenant, or fewer if the team's other tenants have many); "+
			"remove some, or send the alerts to an Alertmanager", maxTeamWebhooks)
	}
	return nil
}

// Delete moves a document to the history. Unless version is empty, it must be the current version.
func (c *Collection) Delete(id, version string) error {
	if !c.canOwn {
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
	if twin := c.c.twinLocked(d); twin != nil {
		related = append(related, model.Change{Key: twin.key(), Delete: true})
	}
	c.c.mu.Unlock()
	for _, g := range d.Groups {
		related = append(related, model.Change{Key: g.checkpointKey(), Delete: true})
	}
	return c.change(d.setID(), version, func(ctx context.Context, rev uint64) error { return c.set.Delete(ctx, d.setID(), rev, related...) })
}

// change calls apply with the revision that a document must have. Without a version, the last writer wins.
func (c *Collection) change(setID, version string, apply func(ctx context.Context, rev uint64) error) error {
	rev, err := strconv.ParseUint(version, 10, 64)
	if err != nil && version != "" {
		return api.BadParam("version", fmt.Errorf("%.60q is not a version number", version))
	}
	err = withTimeout(func(ctx context.Context) error {
		if version != "" {
			return apply(ctx, rev)
		}
		return recordtable.Retry(ctx, func() error {
			current, _ := c.set.Get(setID)
			return apply(ctx, current.Rev)
		})
	})
	if errors.Is(err, model.ErrConflict) {
		return errChanged
	}
	return err
}

func invalid(err error) error {
	return &query.Error{Kind: query.BadData, Err: fmt.Errorf("invalid rules: %w", err)}
}

// Handler returns a handler that sends the result of serve in the Prometheus envelope, or its error with Fail.
func Handler[T any](serve func(*fasthttp.RequestCtx) (T, error)) fasthttp.RequestHandler {
	return func(rc *fasthttp.RequestCtx) {
		data, err := serve(rc)
		if err != nil {
			Fail(rc, err)
			return
		}
		succeed(rc, rc.Response.StatusCode(), data)
	}
}

func succeed(rc *fasthttp.RequestCtx, status int, data any) {
	httpjson.Write(rc, status, map[string]any{"status": "success", "data": data})
}

// Fail responds with an error of a Catalog or a Collection.
func Fail(rc *fasthttp.RequestCtx, err error) {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(auth.ErrNoTeam, auth.ErrNoTeamScope, auth.ErrNarrowScope, versioned.ErrOtherTeam, errOtherTenant):
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
		return
	case is(errNoDocument, errNoGroups, backfill.ErrNotFound, backfill.ErrNoRule, versioned.ErrNoVersion):
		err = &query.Error{Kind: query.NotFound, Err: err}
	case is(errChanged, backfill.ErrEnded):
		err = &query.Error{Kind: query.Conflict, Err: err}
	case is(model.ErrReadOnly):
		err = &query.Error{Kind: query.Unavailable, Err: err}
	}
	api.Fail(rc, err)
}
