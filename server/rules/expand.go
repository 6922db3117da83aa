package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/alerttemplate"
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
	untrusted      bool      // see GroupSpec
	partialQuery   QueryFunc // see Partial
}

// nameKey is the context key for the name of the rule that is being evaluated.
type nameKey struct{}

// EngineQuery returns a QueryFunc over the engine; client is shown in its list of
// active queries.
func EngineQuery(e *query.Engine, client string) QueryFunc {
	return engineQuery(e, query.QueryOptions{Client: client, Source: query.SourceRule})
}

// engineQuery returns a QueryFunc that adds the name of the current rule to the options.
func engineQuery(e *query.Engine, options query.QueryOptions) QueryFunc {
	return func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
		o := options
		o.Rule, _ = ctx.Value(nameKey{}).(string)
		res, err := e.Instant(ctx, expr, t, o)
		if err != nil {
			return nil, err
		}
		defer res.Close()
		if n, ok := ctx.Value(notesKey{}).(*notes); ok && len(n.infos)+len(n.warnings) == 0 { // templates can run many more queries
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

// templateTimeout limits the time for all templates of one evaluation of an untrusted rule, including their queries.
const templateTimeout = time.Minute

// expansion expands the templates of one evaluation of an alerting rule.
type expansion struct {
	*alerttemplate.Expander
	failure error // the first one
}

func (env *Environment) newExpansion(ctx context.Context, rule string, alerts int, ts time.Time) *expansion {
	o := alerttemplate.Options{Rule: rule, Alerts: alerts, Time: ts, Query: template.QueryFunc(env.Query), ExternalURL: cmp.Or(env.ExternalURL, &url.URL{})}
	o.Trusted = !env.untrusted
	if env.ExternalLabels != nil {
		o.ExternalLabels = env.ExternalLabels().Map()
	}
	return &expansion{Expander: alerttemplate.New(ctx, o)}
}

// expand calls set with the result of each template for one series. As in Prometheus, an error becomes the
// result. It also returns the error if it is alerttemplate.ErrAborted.
func (x *expansion) expand(templates labels.Labels, s promql.Sample, set func(name, value string)) (aborted error) {
	expand := x.For(s)
	templates.Range(func(l labels.Label) {
		text, err := expand(l.Value)
		if err != nil {
			text, x.failure = fmt.Sprintf("<error expanding template: %s>", err), cmp.Or(x.failure, err)
		}
		if set(l.Name, text); errors.Is(err, alerttemplate.ErrAborted) {
			aborted = err
		}
	})
	return aborted
}
