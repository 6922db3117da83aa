package rules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/internal/coverage"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/notification"
	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxCoverageWindow limits the number of steps with which coverage.Measure finds the first and the last sample.
const maxCoverageWindow = 2 * 365 * 24 * time.Hour

// Previews serves the previews of rules. They have the limits of the request and at most its scope, and store and send
// nothing. It is safe for concurrent use.
type Previews struct {
	// Catalog, if set before the first request, has the rules that the parameter rule_view can select.
	Catalog *Catalog

	m *Manager
	q *query.Engine
}

// NewPreviews returns previews that query q, and use the clock, the external labels and the external URL of m.
func NewPreviews(m *Manager, q *query.Engine) *Previews { return &Previews{m: m, q: q} }

// Routes returns the routes of previews. See [server.Feature].
func (p *Previews) Routes() []routing.Route {
	return routing.Declare(routing.Alerts, definitions, []routing.Route{
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/query_coverage",
			Summary: "Report how much history each selector of an expression has",
			Role:    auth.Read, Scoped: true,
			Params:   "query! window! rule_view",
			Response: routing.Schema{Name: "QueryCoverage", Value: coverage.Report{}},
			Data:     p.measureCoverage, ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/alert_preview",
			Summary: "Expand the labels and annotations of an alerting rule for one series, without saving the rule",
			Role:    auth.Read, Scoped: true,
			Params:   "query! templates! time rule_view",
			Response: routing.Schema{Name: "AlertPreview", Value: alertPreview{}},
			Data:     p.expandAlert, ReadsData: true,
		},
	})
}

func (p *Previews) measureCoverage(ctx context.Context, params routing.Params) (any, error) {
	window, err := commonmodel.ParseDuration(params.Get("window"))
	if err != nil || time.Duration(window) < time.Minute || time.Duration(window) > maxCoverageWindow {
		return nil, routing.BadParam("window", errors.New("must be a duration from 1m to 2y, such as 7d"))
	}
	text := params.Get("query")
	if _, err := budget.Of(ctx).ReserveParse(query.ParsedBytes(text)); err != nil {
		return nil, err
	}
	expr, err := p.q.Parser().ParseExpr(text)
	if err != nil {
		return nil, routing.BadParam("query", err)
	}
	ctx, _, _, err = p.InView(ctx, params)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.q.Options().Timeout) // for all queries together
	defer cancel()
	return coverage.Measure(ctx, p.q, expr, p.m.o.Clock.Now(), time.Duration(window), query.QueryOptions{Client: quota.Client(params.Request)})
}

// alertTemplates are the fields of an alerting rule that determine its notifications.
type alertTemplates struct {
	Alert       string            `json:"alert"`
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
}

// alertPreview is an example of an alert, before relabeling.
type alertPreview struct {
	Labels      labels.Labels `json:"labels"`
	Annotations labels.Labels `json:"annotations"`
	// HasSeries is false if the query returned nothing. The templates then get no labels, and the value 0.
	HasSeries bool   `json:"has_series"`
	Error     string `json:"error,omitempty"` // of the first template that failed, or of the scope
	// Warnings name the labels that can change with each evaluation.
	Warnings []string `json:"warnings,omitempty"`
}

func decodeTemplates(text string) (t alertTemplates, _ error) {
	if len(text) > document.MaxSize {
		return t, fmt.Errorf("the maximum size is %d KiB", document.MaxSize>>10)
	}
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return t, err
	}
	for _, templates := range []map[string]string{t.Labels, t.Annotations} {
		if len(templates) > rulefile.MaxKeys {
			return t, fmt.Errorf("a rule cannot have more than %d labels or annotations", rulefile.MaxKeys)
		}
		for _, template := range templates {
			if err := alerttemplate.Check(template); err != nil {
				return t, err
			}
		}
	}
	return t, nil
}

// confine adds the labels that an alert would get from the rule of the request's view, or else if the client saved it.
func (p *Previews) confine(ctx context.Context, params routing.Params, alert *labels.Builder) (err error) {
	var access *auth.Access
	if p.Catalog != nil {
		access, err = p.Catalog.ViewOf(ctx, params, params.Get("query"))
	}
	if access == nil && err == nil {
		access, err = p.m.o.AccessOf(auth.OwnerOf(params.Request))
	}
	if err != nil {
		return err
	}
	return confineAlert(access, alert)
}

// expandAlert expands the templates for the first series that the query returns, with the limits of a stored rule.
func (p *Previews) expandAlert(ctx context.Context, params routing.Params) (any, error) {
	templates, err := decodeTemplates(params.Get("templates"))
	if err != nil {
		return nil, routing.BadParam("templates", err)
	}
	at, err := params.Time("time", p.m.o.Clock.Now())
	if err != nil {
		return nil, err
	}
	ctx, expr, _, err := p.InView(ctx, params)
	if err != nil {
		return nil, err
	}
	client := quota.Client(params.Request)
	series, err := engineQuery(p.q, query.QueryOptions{Client: client, Limit: 1})(ctx, expr, at)
	if err != nil {
		return nil, err
	}
	sample := promql.Sample{Metric: labels.EmptyLabels()}
	if len(series) > 0 {
		sample = series[0]
	}

	ctx, cancel := context.WithTimeout(ctx, templateTimeout)
	defer cancel()
	env := Environment{Query: engineQuery(p.q, query.QueryOptions{Client: client}), ExternalURL: p.m.o.ExternalURL, ExternalLabels: p.m.o.ExternalLabels, untrusted: true}
	x := env.newExpansion(ctx, templates.Alert, 1, at)
	own := labels.NewBuilder(sample.Metric).Del(commonmodel.MetricNameLabel)
	if err := x.expand(labels.FromMap(templates.Labels), sample, func(name, value string) { own.Set(name, value) }); err != nil {
		return nil, err
	}
	own.Set(labels.AlertName, templates.Alert)
	if err := p.confine(ctx, params, own); err != nil && x.failure == nil {
		x.failure = err
	}
	annotations := labels.NewScratchBuilder(len(templates.Annotations))
	if err := x.expand(labels.FromMap(templates.Annotations), sample, annotations.Add); err != nil {
		return nil, err
	}
	return alertPreview{
		Labels:      notification.WithExternal(own.Labels(), env.ExternalLabels()),
		Annotations: annotations.Labels(),
		HasSeries:   len(series) > 0,
		Error:       text(x.failure),
		Warnings:    alerttemplate.LabelWarnings(templates.Alert, labels.FromMap(templates.Labels)),
	}, nil
}
