package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
)

// liveGroup implements backfill.LiveGroup.
type liveGroup struct {
	catalog *Catalog
	spec    *GroupSpec
	access  *auth.Access
}

func (g liveGroup) snapshot(saved time.Time) backfill.Group {
	origin := g.spec.Origin
	out := backfill.Group{
		Name:     g.spec.Name,
		File:     g.spec.File,
		SLO:      g.spec.isSLO(),
		Interval: g.spec.Interval,
		Offset:   g.spec.Offset,
		Access:   g.access,
		Saved:    saved,
		Live:     g,
	}
	if origin != nil {
		out.Team = origin.Team
		out.Tenant = origin.tenant
	}
	for i := range g.spec.Rules {
		if s := &g.spec.Rules[i]; !s.Alerting {
			r := backfillRecorder{rule: newRule(s, nil), limit: g.spec.Limit}
			out.Rules = append(out.Rules, backfill.Rule{Name: s.Name, Query: s.Query, Labels: s.Labels, Recorder: r})
		}
	}
	return out
}

// Slot implements backfill.LiveGroup.
func (g liveGroup) Slot(t time.Time) time.Time {
	return Slot(g.spec.File, g.spec.Name, g.spec.Interval, t)
}

// NextSlot implements backfill.LiveGroup.
func (g liveGroup) NextSlot(ctx context.Context) time.Time {
	return g.catalog.m.nextSlot(ctx, g.spec.Key())
}

// Changed implements backfill.LiveGroup.
func (g liveGroup) Changed() bool {
	current := g.catalog.Groups()
	i := slices.IndexFunc(current, func(s GroupSpec) bool { return s.Name == g.spec.Name && s.equal(g.spec) })
	if i < 0 {
		return true
	}
	access, err := g.catalog.AccessOf(current[i].Origin)
	access = current[i].confine(access)
	return err != nil || access.Reads.String() != g.access.Reads.String() || access.Owns.String() != g.access.Owns.String()
}

// backfillRecorder implements backfill.Recorder.
type backfillRecorder struct {
	rule  *rule
	limit int // see GroupSpec.Limit
}

// Expression implements backfill.Recorder.
func (r backfillRecorder) Expression(ctx context.Context) string { return r.rule.spec.expression(ctx) }

// Record implements backfill.Recorder.
func (r backfillRecorder) Record(ctx context.Context, run backfill.QueryFunc, t time.Time) (promql.Vector, error) {
	v, err := r.rule.record(ctx, QueryFunc(run), t, r.limit)
	if err != nil {
		return nil, err
	}
	return v.Labeled(), nil
}

// Store implements backfill.Recorder.
func (r backfillRecorder) Store(ctx context.Context, to backfill.Appender, results promql.Vector, t time.Time) error {
	return r.rule.store(ctx, to, r.rule.wrote.MatchLabeled(results), t.UnixMilli())
}

// AssumeStored implements backfill.Recorder.
func (r backfillRecorder) AssumeStored(results promql.Vector) {
	r.rule.wrote.Replace(r.rule.wrote.MatchLabeled(results), nil)
}

// Clone implements backfill.Recorder.
func (r backfillRecorder) Clone() backfill.Recorder {
	return backfillRecorder{rule: &rule{spec: r.rule.spec, wrote: r.rule.wrote.Clone()}, limit: r.limit}
}
