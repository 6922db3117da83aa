package rules

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"

	"github.com/strandline-db/strandline/query"
)

// QueryFunc evaluates an instant expression. It is called concurrently; the vector
// is the caller's.
type QueryFunc func(ctx context.Context, expr string, t time.Time) (promql.Vector, error)

// Environment is what the evaluation of a rule needs from outside.
type Environment struct {
	Query       QueryFunc
	ExternalURL *url.URL // of this server, for templates and links; nil: unknown
	// ExternalLabels are known to templates; nil: none.
	ExternalLabels func() labels.Labels
	Logger         *slog.Logger
}

// nameKey is the context key for the name of the rule that is being evaluated.
type nameKey struct{}

// EngineQuery returns a QueryFunc over the engine; client is shown in its list of
// active queries.
func EngineQuery(e *query.Engine, client string) QueryFunc {
	return func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
		name, _ := ctx.Value(nameKey{}).(string)
		res, err := e.Instant(ctx, expr, t, query.QueryOptions{Client: client, Source: query.SourceRule, Rule: name})
		if err != nil {
			return nil, err
		}
		defer res.Close()
		if n, ok := ctx.Value(notesKey{}).(*notes); ok && len(n.infos) == 0 { // templates can run many more queries
			n.warnings, n.infos = res.EstimateNotes()
		}
		switch v := res.Value.(type) {
		case promql.Vector:
			out := make(promql.Vector, len(v))
			for i, s := range v {
				if s.H != nil {
					s.H = s.H.Copy()
				}
				out[i] = s
			}
			return out, nil
		case promql.Scalar:
			return promql.Vector{{T: v.T, F: v.V}}, nil
		}
		return nil, ErrResult
	}
}

// prologue names the template's data as users write them.
const prologue = "{{$labels := .Labels}}{{$externalLabels := .ExternalLabels}}{{$externalURL := .ExternalURL}}{{$value := .Value}}"

// maxText is the most bytes of a label or an annotation in a rule file, and of what a template
// gives: labels.Labels panics at 16 MiB.
const maxText = 256 << 10

// expander fills in the templates of one alerting rule.
type expander struct {
	name string
	env  *Environment
}

// at returns how to expand a text for one element of the result. A faulty template
// gives a text that says so.
func (x *expander) at(ctx context.Context, s promql.Sample, ts time.Time) func(string) string {
	external := x.env.ExternalURL
	if external == nil {
		external = &url.URL{}
	}
	known := map[string]string{}
	if x.env.ExternalLabels != nil {
		known = x.env.ExternalLabels().Map()
	}
	data := template.AlertTemplateData(s.Metric.Map(), known, external.String(), s)
	return func(text string) string {
		out, err := template.NewTemplateExpander(ctx, prologue+text, "__alert_"+x.name, data,
			model.Time(ts.UnixMilli()), template.QueryFunc(x.env.Query), external, nil).Expand()
		if err != nil {
			x.env.Logger.Warn("failed to expand alert template", "alert", x.name, "err", err)
			return fmt.Sprintf("<error expanding template: %s>", err)
		}
		if len(out) > maxText {
			x.env.Logger.Warn("expanded alert template is too long", "alert", x.name, "bytes", len(out))
			return fmt.Sprintf("<error expanding template: the result is %d bytes long, and the maximum is %d>", len(out), maxText)
		}
		return out
	}
}
