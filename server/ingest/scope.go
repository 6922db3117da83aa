package ingest

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/relabeler"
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

// setPolicy makes the request enforce the scope of its client, and set labels that its decoder does not set.
func (r *Request) setPolicy(overrides map[string]string) {
	s := r.client.scope
	if s == nil && len(overrides) == 0 {
		return
	}

	r.destination = labels.FromMap(overrides).Hash()
	if s != nil {
		r.destination += xxhash.Sum64String(s.String())
	}

	early := labels.EmptyLabels()
	if r.h.relabeler.HasRules() { // so that rules can match the tenant, for example
		early = s.Fixed()
	}
	r.beforeRules.policy = relabeler.NewPolicy(overrides, early, nil)
	r.afterRules.policy = relabeler.NewPolicy(nil, s.Fixed(), s)
}

// Destination returns a hash of the scope and the extra labels of the request. If it differs between two requests, the same
// labels can refer to different series.
func (r *Request) Destination() uint64 { return r.destination }

// enforce applies the policy of a stage.
func (r *Request) enforce(w *stagedBatch, stage *policyStage) error {
	if stage.policy == nil {
		return nil
	}
	memory, work := stage.policy.Cost(w.Batch)
	if err := r.budget.expand(work); err != nil {
		return err
	}
	if err := r.budget.grow(&stage.memory, memory); err != nil {
		return err
	}
	w.apply(r.h.relabeler.Enforce(stage.policy, w.Batch))
	return nil
}
