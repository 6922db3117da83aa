package rules

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// BackfillPath is the path of the list of backfills.
const BackfillPath = "/api/v1/backfills"

const maxBackfillRequest = 8 << 10 // bytes

type backfillList struct {
	Backfills []Backfill `json:"backfills"`
}

// BackfillSchemas returns the response types of Backfills, for api.Options.Schemas.
func BackfillSchemas() map[string]any {
	return map[string]any{"Backfill": Backfill{}, "Backfills": backfillList{}}
}

// Handle responds to a request for BackfillPath or a path below it, and reports whether it was one.
func (b *Backfills) Handle(rc *fasthttp.RequestCtx) bool {
	id, single := strings.CutPrefix(string(rc.Path()), BackfillPath+"/")
	switch {
	case single:
		Respond(rc, func() (*Backfill, error) { return b.serveOne(rc, id) }, "GET", "DELETE")
	case id != BackfillPath:
		return false
	case rc.IsGet():
		Respond(rc, func() (backfillList, error) { return backfillList{b.visible(rc)}, nil }, "GET")
	default:
		Respond(rc, func() (*Backfill, error) { return b.start(rc) }, "GET", "POST")
	}
	return true
}

// visible returns the backfills of the request's team. Their errors can name series, so a client with a scope sees
// only those that were started with the same one.
func (b *Backfills) visible(request context.Context) []Backfill {
	return slices.DeleteFunc(b.list(""), func(s Backfill) bool {
		own := auth.ScopeOf(request)
		return !mayActFor(request, s.Team) || own != nil && own.String() != s.Scope
	})
}

func mayActFor(request context.Context, team string) bool {
	return auth.Of(request).Team == team || auth.ManagesAllTeams(request)
}

// serveOne returns or cancels a backfill.
func (b *Backfills) serveOne(rc *fasthttp.RequestCtx, id string) (*Backfill, error) {
	if err := withTimeout(b.catalog.o.Sync); err != nil { // it may have been started on another node
		return nil, err
	}
	list := b.visible(rc)
	i := slices.IndexFunc(list, func(s Backfill) bool { return s.ID == id })
	if i < 0 {
		return nil, errNoBackfill
	}
	if rc.IsGet() {
		return &list[i], nil
	}
	return b.update(b.ctx, id, func(s *Backfill) { s.State = BackfillCanceled })
}

func decodeBackfillRequest(body []byte, now time.Time) (req BackfillRequest, err error) {
	if len(body) > maxBackfillRequest {
		return req, fmt.Errorf("the request is larger than %d bytes", maxBackfillRequest)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&req); err != nil {
		return req, err
	}
	if req.End.IsZero() || req.End.After(now) {
		req.End = now
	}
	req.Start, req.End = req.Start.UTC().Truncate(time.Millisecond), req.End.UTC()
	switch {
	case req.Rule+req.Group+req.SLO == "":
		return req, errors.New("specify a rule, a group or an SLO")
	case req.Start.Unix() <= 0 || !req.Start.Before(req.End):
		return req, errors.New("start must be a time after 1970 that is in the past and before end")
	}
	return req, nil
}

// permittedGroups returns the groups that a request may backfill. Its scope must include that of the group, because
// evaluating a rule with fewer series would store wrong results.
// The other groups and the paused rules are excluded.
func (b *Backfills) permittedGroups(request context.Context) (groups, excluded []*backfillGroup) {
	active, saved := b.catalog.Groups(), map[*Origin]time.Time{}
	for _, d := range b.catalog.current() {
		saved[&d.Origin] = time.Unix(d.Saved, 0)
	}
	for i, g := range slices.Concat(active, b.catalog.InactiveGroups()) {
		access, err := b.catalog.AccessOf(g.Origin)
		if err != nil {
			access = g.Origin.SavedAccess()
		}
		group := &backfillGroup{spec: &g, access: access, changed: saved[g.Origin]}
		if i < len(active) && err == nil && scope.Of(request).Contains(access.Reads) && (g.Origin == nil || mayActFor(request, g.Origin.Team)) {
			groups = append(groups, group)
		} else {
			excluded = append(excluded, group)
		}
	}
	return groups, excluded
}

// start plans a backfill and runs it in the background, with the quotas of the request.
func (b *Backfills) start(rc *fasthttp.RequestCtx) (*Backfill, error) {
	if err := withTimeout(b.catalog.o.Sync); err != nil { // the rules may have been saved on another node
		return nil, err
	}
	if err := withTimeout(b.CheckNodes); err != nil {
		return nil, &query.Error{Kind: query.Unavailable, Err: fmt.Errorf("cannot start the backfill until all nodes are upgraded: %w", err)}
	}
	b.starts.Lock()
	defer b.starts.Unlock()
	if b.ctx.Err() != nil {
		return nil, model.ErrClosed
	}
	now, r := b.o.Clock.Now(), &backfillRun{Backfills: b}
	req, err := decodeBackfillRequest(rc.PostBody(), now)
	if err == nil {
		groups, excluded := b.permittedGroups(rc)
		r.plan, err = planBackfill(&req, groups, excluded, b.Engine, now)
	}
	if err != nil {
		return nil, &query.Error{Kind: query.BadData, Err: fmt.Errorf("cannot start the backfill: %w", err)}
	}
	r.mu.status = Backfill{ID: strings.ToLower(rand.Text()), Request: req, CreatedBy: auth.Of(rc).Name, Team: auth.Of(rc).Team, Scope: auth.ScopeOf(rc).String(),
		Created: now.UTC(), State: BackfillRunning, TotalEvaluations: r.plan.evaluations}
	for _, g := range r.plan.groups {
		r.mu.status.Rules += len(g.rules)
	}
	r.checkInputs()
	status := r.mu.status
	if err := b.create(b.ctx, &status); err != nil {
		return nil, err
	}
	allowance := quota.Allowance(rc)
	if allowance.Workers == 0 {
		allowance.Workers = max(1, runtime.GOMAXPROCS(0)/2)
	}
	ctx := allowance.Context(quota.Context(b.ctx, rc))
	b.done.Go(func() { r.run(ctx) })
	rc.SetStatusCode(fasthttp.StatusAccepted)
	return &status, nil
}
