package ingest

import (
	"fmt"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// policyStage is a label policy with the memory that is reserved for it. The zero value does nothing.
type policyStage struct {
	policy *relabeler.Policy
	memory int64
}

// extraLabelsOf returns the extra_label parameters of a write. As in VictoriaMetrics, they must be in the
// URL, and the last value of a label wins.
func extraLabelsOf(rc *fasthttp.RequestCtx) (extra map[string]string, err error) {
	for _, arg := range rc.QueryArgs().PeekMulti("extra_label") {
		name, value, ok := strings.Cut(string(arg), "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%w: extra_label: expected name=value", ErrMalformed)
		} else if name == metricName && value == "" {
			return nil, fmt.Errorf("%w: extra_label: %w", ErrMalformed, errNoName())
		}
		if extra == nil {
			extra = map[string]string{}
		}
		extra[name] = value
	}
	return extra, nil
}

// setPolicy makes the request enforce the scope of its context, and set labels that its decoder does not set.
func (r *Request) setPolicy(overrides map[string]string) {
	s, early := scope.Of(r.Context()), labels.EmptyLabels()
	if s == nil && len(overrides) == 0 {
		return
	}
	if r.h.relabeler.HasRules() { // so that rules can match the tenant, for example
		early = s.Fixed()
	}
	r.beforeRules.policy = relabeler.NewPolicy(overrides, early, nil)
	r.afterRules.policy = relabeler.NewPolicy(nil, s.Fixed(), s)
}

// enforce applies the policy of a stage to b, and passes the result to next.
func (r *Request) enforce(stage *policyStage, b *model.Batch, next func(*model.Batch) (model.AppendResult, error)) (model.AppendResult, error) {
	if stage.policy == nil {
		return next(b)
	}
	memory, work := stage.policy.Cost(b)
	if err := r.budget.expand(work); err != nil {
		return model.AppendResult{}, err
	}
	if err := r.budget.grow(&stage.memory, memory); err != nil {
		return model.AppendResult{}, err
	}
	return r.h.relabeler.Enforce(stage.policy, b, next)
}
