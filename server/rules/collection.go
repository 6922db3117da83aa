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
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// storeTimeout limits each access to the metadata of a cluster.
	storeTimeout = 15 * time.Second
	// maxDocumentSize is the maximum size of a document's text.
	maxDocumentSize = 256 << 10
	// maxKeySize leaves space for the version in the keys of the history.
	maxKeySize = model.MaxRecordKey - 32
	// The limits of each team, for all kinds together. Concurrent saves can exceed them by one document each.
	maxTeamDocuments = 2000
	maxTeamRules     = 20_000
	maxTeamBytes     = 8 << 20
)

// Collection is the documents of one kind that a request uses: those of its team and tenant. It is valid until the
// request ends. All IDs of a kind must have the same number of percent-encoded path segments.
type Collection struct {
	c       *Catalog
	request context.Context
	origin  Origin // without an ID and owner
	canOwn  bool
	set     versioned.Set // of the team, so that its tenants share the limits of the history
}

// For returns the collection of a request, after this node has received all earlier changes.
func (c *Catalog) For(rc *fasthttp.RequestCtx, kind string) (*Collection, error) {
	team, canOwn, err := versioned.TeamOf(rc)
	if err != nil {
		return nil, err
	}
	// Mimir's clients select a tenant with a header, and expect each tenant to have its own namespaces.
	var tenant string
	if name, s := c.o.TenantLabel, scope.Of(rc); s.Fixed().Get(name) != auth.Of(rc).Scope.Fixed().Get(name) {
		tenant = s.Fixed().Get(name)
		whole := scope.New([]*labels.Matcher{{Type: labels.MatchEqual, Name: name, Value: tenant}})
		canOwn = canOwn || s.String() == whole.String()
	}
	path := kind + "/" + url.PathEscape(team) + "/"
	describe := func(r *model.Record, e *versioned.Entry) { e.Author = decodeDocument(r.Key, "", r.Value).SavedBy }
	set := versioned.Set{Store: c.o.Store, Prefix: documentPrefix + path, HistoryPrefix: historyPrefix + path, Describe: describe}
	return &Collection{c, rc, Origin{Kind: kind, Team: team, Tenant: tenant}, canOwn, set}, withTimeout(c.o.Sync)
}

func withTimeout(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	return f(ctx)
}

// setID returns the ID of a document in c.set.
func (c *Collection) setID(id string) string { return url.PathEscape(c.origin.Tenant) + "/" + id }

// List returns the documents, sorted by ID.
func (c *Collection) List() []*Document {
	return slices.DeleteFunc(c.c.Documents(c.origin.Kind), func(d *Document) bool {
		return !c.canOwn || d.Team != c.origin.Team || d.Tenant != c.origin.Tenant
	})
}

// Get returns the current version of a document.
func (c *Collection) Get(id string) (*Document, error) {
	for _, d := range c.List() {
		if d.ID == id {
			return d, nil
		}
	}
	return nil, errNoDocument
}

// Save validates and stores a document, and makes the caller its author. Unless version is empty, it must be the
// current version, or "0" if the document does not exist.
func (c *Collection) Save(id, version string, text []byte) (*Document, error) {
	if !c.canOwn {
		return nil, auth.ErrNoTeam
	}
	d := &Document{Origin: c.origin, Saved: time.Now().Unix(), SavedBy: auth.Of(c.request).Name, Text: text}
	d.ID = id
	var err error
	if d.Owner, err = c.newOwner(id); err != nil {
		return nil, err
	}
	value, err := c.encode(d)
	if err != nil {
		return nil, invalid(err)
	}
	if err := c.checkLimits(d); err != nil {
		return nil, err
	}
	if err := withTimeout(c.c.o.CheckRelease); err != nil {
		return nil, fmt.Errorf("rules cannot be stored yet: %w", err)
	}
	return d, c.change(id, version, func(ctx context.Context, rev uint64) error {
		rev, err := c.set.Put(ctx, c.setID(id), rev, value)
		d.Version = strconv.FormatUint(rev, 10)
		return err
	})
}

// newOwner returns the owner of the next version of a document. An admin who acts for another team keeps
// the previous owner, because the team's expressions would otherwise read all series.
func (c *Collection) newOwner(id string) (*auth.Owner, error) {
	if c.origin.Team == "" || c.origin.Team == auth.Of(c.request).Team {
		return auth.OwnerOf(c.request), nil
	}
	previous, err := c.Get(id)
	if err != nil {
		if versions, _ := c.Versions(id); len(versions) > 0 {
			previous, _ = c.ReadVersion(id, versions[0].Version)
		}
	}
	if previous == nil || previous.Owner == nil {
		return nil, errNoAuthor
	}
	return previous.Owner, nil
}

// encode validates a document, sets its groups, and returns the value of its record.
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

// checkLimits returns an error if the team's documents would exceed a limit after d is saved.
func (c *Collection) checkLimits(d *Document) error {
	var documents, rules, size int
	others := slices.DeleteFunc(slices.Clone(c.c.current()), func(o *Document) bool { return o.Team != d.Team || o.key() == d.key() })
	for _, o := range append(others, d) {
		documents, size = documents+1, size+len(o.Text)
		for _, g := range o.Groups {
			rules += len(g.Rules)
		}
	}
	if documents > maxTeamDocuments || rules > maxTeamRules || size > maxTeamBytes {
		return fmt.Errorf("limit of stored rules reached (%d groups, %d rules or %d MiB per team); delete some, or move them to rule-files",
			maxTeamDocuments, maxTeamRules, maxTeamBytes>>20)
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
	var sent []model.Change
	for _, g := range d.Groups {
		sent = append(sent, model.Change{Key: g.sentKey(), Delete: true})
	}
	return c.change(id, version, func(ctx context.Context, rev uint64) error { return c.set.Delete(ctx, c.setID(id), rev, sent...) })
}

// change calls apply with the revision that a document must have. Without a version, the last writer wins.
func (c *Collection) change(id, version string, apply func(ctx context.Context, rev uint64) error) error {
	rev, err := strconv.ParseUint(version, 10, 64)
	if err != nil && version != "" {
		return api.BadParam("version", fmt.Errorf("%.60q is not a version number", version))
	}
	return withTimeout(func(ctx context.Context) error {
		for {
			if version == "" {
				current, _ := c.set.Get(c.setID(id))
				rev = current.Rev
			}
			if err := apply(ctx, rev); !errors.Is(err, model.ErrConflict) {
				return err
			} else if version != "" || ctx.Err() != nil {
				return errChanged
			}
		}
	})
}

// Versions returns the earlier versions of a document or, if id is empty, the last version of each deleted document.
// The newest is first.
func (c *Collection) Versions(id string) ([]versioned.Entry, error) {
	if id != "" {
		id = c.setID(id)
	}
	all, err := c.set.Versions(id)
	list := []versioned.Entry{}
	for _, e := range all {
		var sameTenant bool
		if e.ID, sameTenant = strings.CutPrefix(e.ID, c.setID("")); sameTenant && c.canOwn {
			list = append(list, e)
		}
	}
	return list, err
}

// ReadVersion returns an earlier version of a document, without its groups.
func (c *Collection) ReadVersion(id, version string) (*Document, error) {
	if !c.canOwn {
		return nil, versioned.ErrNoVersion
	}
	e, value, err := c.set.ReadVersion(c.setID(id), version)
	if err != nil {
		return nil, err
	}
	d := decodeDocument(c.set.Prefix+e.ID, e.Version, value)
	return d, d.Err
}

func invalid(err error) error {
	return &query.Error{Kind: query.BadData, Err: fmt.Errorf("invalid rules: %w", err)}
}

// Respond sends the result of a handler in the Prometheus envelope, if the request has one of the methods.
func Respond[T any](rc *fasthttp.RequestCtx, handler func() (T, error), methods ...string) {
	if rc.IsOptions() {
		rc.SetStatusCode(fasthttp.StatusNoContent)
	} else if !slices.Contains(methods, string(rc.Method())) {
		api.NotAllowed(rc, strings.Join(methods, ", ")+", OPTIONS")
	} else if data, err := handler(); err != nil {
		Fail(rc, err)
	} else {
		httpjson.Write(rc, rc.Response.StatusCode(), map[string]any{"status": "success", "data": data})
	}
}

// Fail responds with an error of a Catalog or a Collection.
func Fail(rc *fasthttp.RequestCtx, err error) {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(auth.ErrNoTeam, versioned.ErrOtherTeam, errNoAuthor):
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
		return
	case is(errNoDocument, errNoGroups, errNoBackfill, errNoBackfillRule, versioned.ErrNoVersion):
		err = &query.Error{Kind: query.NotFound, Err: err}
	case is(errChanged, errBackfillEnded):
		err = &query.Error{Kind: query.Conflict, Err: err}
	case is(model.ErrReadOnly):
		err = &query.Error{Kind: query.Unavailable, Err: err}
	}
	api.Fail(rc, err)
}
