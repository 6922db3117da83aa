package rules

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/rules/internal/teamresults"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

// Kind is a type of stored document that becomes rule groups.
type Kind struct {
	Name string // part of the record keys
	// Groups validates a document, and returns its GroupSpec.File and its groups, which must have distinct names. It must
	// be deterministic, because each node calls it.
	Groups func(d *Document, p parser.Parser) (file string, groups []rulefmt.RuleGroup, err error)
	// Conflict, if set, returns an error if a valid document must be suspended because of the configured groups.
	Conflict func(d *Document, configured []GroupSpec) error
}

// Document is a version of a stored document. It is immutable.
type Document struct {
	Origin
	Version string
	Saved   int64  // Unix time
	SavedBy string // empty without authentication
	Text    []byte
	Webhook *Webhook // of all its alerts, with its URL and secret; nil for a rule group
	Groups  []GroupSpec
	Err     error // why it has no groups on this node

	record   *document.Record      // from which it was decoded; nil in the result of Collection.Save
	webhooks []storedgroup.Webhook // of its rules, including the paused ones
}

// documentOf returns the document in a record, without its groups.
func documentOf(r *document.Record) *Document {
	d := &Document{
		Origin:  Origin{Kind: r.Kind, Team: r.Team, Tenant: r.Tenant, ID: r.ID, Owner: r.Owner, tenant: r.EffectiveTenant},
		Version: r.Version,
		Saved:   r.Saved,
		SavedBy: r.SavedBy,
		Text:    r.Text,
		Webhook: r.Webhook,
		Err:     r.Err,
		record:  r,
	}
	d.webhooks = webhooksOf(d)
	return d
}

// usage returns what the document counts towards the quota of its owner.
func (d *Document) usage() document.Usage {
	u := document.Usage{Name: d.name(), EffectiveTenant: d.tenant, Bytes: len(d.Text), Webhooks: len(d.webhooks)}
	for _, g := range d.Groups {
		u.Rules += len(g.Rules)
	}
	return u
}

// CatalogOptions configure a Catalog. Only Store is required.
type CatalogOptions struct {
	Store       model.WatchableRecordStore
	Kinds       []Kind // in addition to the rule groups of the Ruler
	TenantLabel string
	// SetOwners receives the owners of the documents before their groups change; see auth.Authenticator.SetStoredOwners.
	SetOwners func([]*auth.Owner)
	// WebhookPolicy has the destinations that the webhooks of rules may have. Audit receives the attempts to set another.
	WebhookPolicy webhook.Policy
	Audit         *slog.Logger
	// Alertmanagers returns the URLs of the active Alertmanagers. If it is set, saving an alert that notifies nobody returns a warning.
	Alertmanagers func() []string
}

// Catalog passes the configured groups and those of the stored documents to a Manager. Each node offers only the
// groups in its own copy of the records, so a node that lags behind is never assigned a group that it lacks.
// It is safe for concurrent use.
type Catalog struct {
	o CatalogOptions
	m *Manager
	// evaluation has the options of the Manager, which determine the access of each owner.
	evaluation *Options

	mu struct {
		sync.Mutex
		parser     parser.Parser
		defaults   Defaults
		configured []GroupSpec
		started    bool        // SetConfigured has been called
		documents  []*Document // sorted by key
		byKey      map[string]*Document
		byWebhook  map[string]*Document // by the IDs of their webhooks
	}
}

// NewCatalog returns a Catalog. Call SetDefaults and then SetConfigured before it serves requests.
func NewCatalog(m *Manager, o CatalogOptions) *Catalog {
	o.Kinds = append(slices.Clip(o.Kinds), Kind{Name: groupKind, Groups: func(d *Document, p parser.Parser) (string, []rulefmt.RuleGroup, error) {
		return storedgroup.Parse(d.ID, d.Text, p)
	}})
	if o.Audit == nil {
		o.Audit = slog.New(slog.DiscardHandler)
	}
	return &Catalog{o: o, m: m, evaluation: m.o}
}

// SetDefaults sets how documents are parsed from the next call of SetConfigured on.
func (c *Catalog) SetDefaults(p parser.Parser, d Defaults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.parser, c.mu.defaults, c.mu.byKey = p, d, nil
}

// SetConfigured replaces the groups that are not stored, such as those of files.
func (c *Catalog) SetConfigured(groups []GroupSpec) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.configured, c.mu.started = groups, true
	maps.DeleteFunc(c.mu.byKey, func(_ string, d *Document) bool { return c.kind(d).Conflict != nil })
	c.refreshLocked(true)
}

// Run applies the changes of the records until ctx ends.
func (c *Catalog) Run(ctx context.Context) {
	changed, stop := c.store().Watch()
	defer stop()
	for {
		c.current()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// Documents returns the documents of one kind, of all teams.
func (c *Catalog) Documents(kind string) []*Document {
	return slices.DeleteFunc(slices.Clone(c.current()), func(d *Document) bool { return d.Kind != kind })
}

// Groups returns all valid groups that the Manager has.
func (c *Catalog) Groups() []GroupSpec {
	c.current()
	return slices.DeleteFunc(c.m.wantedGroups(), func(g GroupSpec) bool { return g.invalid != nil })
}

// AccessOf returns what the groups of a document can do now, or an error if they are suspended. A nil Origin is
// unrestricted.
func (c *Catalog) AccessOf(o *Origin) (*auth.Access, error) { return c.evaluation.accessOf(o) }

// Context returns a context with the scope and the limits of a result of AccessOf.
func (c *Catalog) Context(ctx context.Context, a *auth.Access) context.Context {
	return c.evaluation.contextOf(ctx, a)
}

// Visibility returns what a request can see of the groups of a document, or of configured groups if o is nil.
func (c *Catalog) Visibility(request context.Context, o *Origin) Visibility {
	return c.evaluation.visibility(request, o)
}

// Problem returns why this node does not evaluate the rules of a document that are not paused, or nil.
func (c *Catalog) Problem(d *Document) error {
	if d.Err != nil || len(d.Groups) == 0 {
		return d.Err
	}
	_, err := c.AccessOf(&d.Origin)
	return err
}

// Suspended returns the documents that have a Problem.
func (c *Catalog) Suspended() []*Document {
	c.mu.Lock()
	documents := slices.Clone(c.mu.documents)
	c.mu.Unlock()
	return slices.DeleteFunc(documents, func(d *Document) bool { return c.Problem(d) == nil })
}

func (c *Catalog) current() []*Document {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.started {
		c.refreshLocked(false)
	}
	return c.mu.documents
}

// refreshLocked parses the records that have changed, and updates the Manager if there are any or changed is set.
func (c *Catalog) refreshLocked(changed bool) {
	var documents []*Document
	byKey := map[string]*Document{}
	for _, r := range c.o.Store.Records(document.Prefix) {
		d := c.mu.byKey[r.Key]
		if d == nil || d.Version != versioned.Version(&r) {
			d = c.loadLocked(&r)
		}
		documents = append(documents, d)
		byKey[r.Key] = d
	}
	c.mu.byKey = byKey

	documents = slices.DeleteFunc(documents, func(d *Document) bool { return d.record.IsSuperseded(c.recordLocked) })
	if !changed && slices.Equal(documents, c.mu.documents) {
		return
	}
	c.mu.documents = documents
	c.mu.byWebhook = byWebhook(documents)
	if c.o.SetOwners != nil {
		c.o.SetOwners(ownersOf(documents))
	}

	groups := slices.Clone(c.mu.configured)
	recorded := recordedNames(documents)
	for _, d := range documents {
		for _, g := range d.Groups {
			groups = append(groups, g.withOwnResults(recorded[d.Team]))
		}
		if d.Err != nil && d.Kind == groupKind {
			groups = append(groups, invalidGroup(d, c.mu.defaults))
		}
	}
	c.m.setTeamMetrics(teamMetricNames(documents))
	c.m.Set(groups)
}

// loadLocked returns the document in a record with its groups, or with the reason why it has none.
func (c *Catalog) loadLocked(r *model.Record) *Document {
	d := documentOf(c.store().Decode(r.Key, versioned.Version(r), r.Value))
	if d.Err == nil {
		d.Groups, d.Err = c.groupsOf(d, c.mu.parser, c.mu.defaults)
	}
	if conflict := c.kind(d).Conflict; d.Err == nil && conflict != nil {
		d.Err = conflict(d, c.mu.configured)
	}

	if d.Err != nil {
		d.Groups = nil
		c.evaluation.Logger.Error("failed to load stored rules", "key", r.Key, "err", d.Err)
	}
	return d
}

// ownersOf returns the owners of the documents that are not the operator's.
func ownersOf(documents []*Document) (owners []*auth.Owner) {
	for _, d := range documents {
		if d.Owner != nil {
			owners = append(owners, d.Owner)
		}
	}
	return owners
}

// recordLocked implements document.Lookup for the loaded documents, including the superseded ones.
func (c *Catalog) recordLocked(key string) *document.Record {
	if d := c.mu.byKey[key]; d != nil {
		return d.record
	}
	return nil
}

func (c *Catalog) store() document.Store {
	return document.Store{Records: c.o.Store, TenantLabel: c.o.TenantLabel}
}

// kind returns the zero value for an unknown kind.
func (c *Catalog) kind(d *Document) Kind {
	if i := slices.IndexFunc(c.o.Kinds, func(k Kind) bool { return k.Name == d.Kind }); i >= 0 {
		return c.o.Kinds[i]
	}
	return Kind{}
}

// groupsOf validates a document and returns its groups.
func (c *Catalog) groupsOf(d *Document, p parser.Parser, defaults Defaults) ([]GroupSpec, error) {
	kind := c.kind(d)
	if kind.Groups == nil {
		return nil, fmt.Errorf("this release does not support the kind %q", d.Kind)
	}
	file, parsed, err := kind.Groups(d, p)
	for i := 0; err == nil && i < len(parsed); i++ {
		err = rulefile.ValidateUntrusted(&parsed[i], p)
	}
	if err != nil {
		return nil, err
	}
	groups, err := Specs(file, &rulefmt.RuleGroups{Groups: parsed}, p, defaults)
	if err != nil {
		return nil, err
	}
	for i := range groups {
		groups[i].Origin = &d.Origin
		groups[i].untrusted = true
		if d.Team != "" {
			for j, r := range groups[i].Rules {
				groups[i].Rules[j].selectors = teamresults.FindSelectors(r.Query, p)
			}
		}
		if len(d.webhooks) > 0 {
			groups[i].setWebhooks(d)
		}
	}
	return groups, nil
}
