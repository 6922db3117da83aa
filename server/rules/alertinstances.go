package rules

import (
	"cmp"
	"context"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// instances turns a result into alerts without a state, by labelKey. The annotations are expanded last, so
// that an expensive one cannot prevent an alert.
func (r *Alerts) instances(ctx context.Context, env *Environment, res promql.Vector, ts time.Time) (map[string]*Alert, error) {
	limited := ctx
	if env.untrusted {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, templateTimeout)
		defer cancel()
	}
	templates := env.newExpansion(limited, r.spec.Name, len(res), ts)
	now, list, memory := map[string]*Alert{}, make([]*Alert, len(res)), budget.Meter{Read: budget.Of(ctx)}
	lb := labels.NewBuilder(labels.EmptyLabels())
	set := func(name, value string) { lb.Set(name, value) }
	access := auth.AccessIn(ctx)
	for i, s := range res {
		lb.Reset(s.Metric)
		lb.Del(commonmodel.MetricNameLabel)
		if err := templates.expand(r.spec.Labels, s, set); err != nil { // the error would change the alert's identity
			return nil, err
		}
		lb.Set(labels.AlertName, r.spec.Name)
		if err := confineAlert(access, lb); err != nil {
			return nil, err
		}
		list[i] = &Alert{Labels: lb.Labels(), Value: s.F}
		// The alert, its notification and its two series.
		if err := memory.Add(3*(output.SampleBytes(promql.Sample{})+output.LabelBytes(list[i].Labels)) + 8*r.templateBytes(list[i])); err != nil {
			return nil, err
		}
		key := labelKey(list[i].Labels)
		if now[key] != nil {
			return nil, ErrDuplicateAlert
		}
		now[key] = list[i]
	}
	for i, s := range res {
		annotations := labels.NewScratchBuilder(r.spec.Annotations.Len())
		_ = templates.expand(r.spec.Annotations, s, annotations.Add) // the annotation has the error
		list[i].Annotations = annotations.Labels()
		if err := cmp.Or(ctx.Err(), memory.Add(int(list[i].Annotations.ByteSize()))); err != nil {
			return nil, cmp.Or(context.Cause(ctx), err)
		}
	}
	if templates.failure != nil {
		env.Logger.Warn("failed to expand alert template", "alert", r.spec.Name, "err", templates.failure)
	}
	return now, nil
}
