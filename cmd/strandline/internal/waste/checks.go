package waste

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// maxCheckTime is the time after which the preview of a drop cancels its comparisons.
const maxCheckTime = 15 * time.Second

var errTimeLimit = errors.New("the preview reached its time limit")

// dropCheck is the effect of a drop on one query of a dashboard, rule or alert subscription.
type dropCheck struct {
	Reference
	Part  string `json:"part,omitempty"`  // of a dashboard, such as "panel Disk usage"
	Query string `json:"query,omitempty"` // with values in place of variables
	comparison
}

// checkDrop compares the queries of the references that read any of the metrics, with and without d.
func (s *Service) checkDrop(ctx context.Context, d Drop, existing ingest.Drops, names []string, references []dropReference) ([]dropCheck, error) {
	checks, err := s.listChecks(ctx, names, references)
	if err != nil {
		return nil, err
	}
	c, err := newComparer(s.o.QueryReader, s.o.Query.Options(), existing, d.DropTarget, s.o.Clock.Now())
	if err != nil {
		return nil, err
	}
	maxTime := min(maxCheckTime, s.o.Query.Options().Timeout/2)
	if err := c.compareAll(ctx, checks, maxTime); err != nil {
		return nil, err
	}
	indirect, err := s.indirectChecks(ctx, checks)
	if err != nil {
		return nil, err
	}
	checks = append(checks, indirect...)
	order := []string{outcomeFails, outcomeEmpty, outcomeSeries, outcomeValues, outcomeLabels, outcomeIndirect, outcomeUnchecked, outcomeUnchanged}
	sort.SliceStable(checks, func(i, j int) bool {
		return slices.Index(order, checks[i].Outcome) < slices.Index(order, checks[j].Outcome)
	})
	return checks, nil
}

// compareAll sets the missing outcomes of checks. Comparisons that have not finished after maxTime are unchecked.
func (c *comparer) compareAll(ctx context.Context, checks []dropCheck, maxTime time.Duration) error {
	limited, cancel := context.WithTimeoutCause(ctx, maxTime, errTimeLimit)
	defer cancel()
	compared := map[[2]string]comparison{} // by scope and query
	for i := range checks {
		check := &checks[i]
		if check.Outcome != "" {
			continue
		}
		expr := cmp.Or(check.Evaluation.Rewritten, check.Query)
		key := [2]string{check.Evaluation.Scope.String(), expr}
		if known, ok := compared[key]; ok {
			check.comparison = known
		} else if limited.Err() != nil {
			check.comparison = unchecked(errTimeLimit.Error())
		} else {
			check.comparison = c.compare(scope.With(limited, check.Evaluation.Scope), expr)
			compared[key] = check.comparison
		}
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if budget.Of(ctx).NeedsRestart() { // The server repeats the request once there is memory.
			return fmt.Errorf("%w: other reads need the memory", model.ErrOverloaded)
		}
	}
	return nil
}

// listChecks returns the queries that read any of the metrics, with an outcome for those that cannot be evaluated.
// Dashboards are last, so that the time limit affects them instead of alerts.
func (s *Service) listChecks(ctx context.Context, names []string, references []dropReference) ([]dropCheck, error) {
	finder := s.newMetricFinder(names)
	rules := []dropCheck{}
	var dashboards []dropCheck
	for _, r := range references {
		var checks []dropCheck
		for _, q := range r.Queries {
			metrics, err := finder.find(ctx, q.Reads)
			if err != nil {
				return nil, err
			}
			if len(metrics) == 0 {
				continue
			}
			check := dropCheck{Reference: r.Reference, Part: q.Part, Query: q.Expr}
			if q.Expr == "" {
				check.comparison = unchecked("the query is invalid, or has a variable outside of a label matcher")
			}
			checks = append(checks, check)
		}
		if len(checks) == 0 {
			checks = append(checks, dropCheck{Reference: r.Reference, comparison: unchecked("only a template or another value of a variable reads the metric")})
		}
		if r.Kind == "dashboard" {
			dashboards = append(dashboards, checks...)
		} else {
			rules = append(rules, checks...)
		}
	}
	return append(rules, dashboards...), nil
}

// indirectChecks returns the dashboards and rules that depend on a recording rule whose results change, directly or
// through other recording rules. They cannot be compared, because they read the stored results.
func (s *Service) indirectChecks(ctx context.Context, direct []dropCheck) (checks []dropCheck, _ error) {
	changed := map[string]bool{}
	for _, c := range direct {
		if c.Records != "" && c.Outcome != outcomeUnchanged && c.Outcome != outcomeUnchecked {
			changed[c.Records] = true
		}
	}
	listed := map[[4]string]bool{}
	for names := slices.Sorted(maps.Keys(changed)); len(names) > 0; {
		var next []string
		_, err := s.eachReference(ctx, names, func(r *Reference, metrics map[int]bool) { // The preview already has its warnings.
			key := [4]string{r.Kind, r.Team, r.ID, r.Name}
			if len(metrics) == 0 || listed[key] {
				return
			}
			listed[key] = true
			metric := names[slices.Min(slices.Collect(maps.Keys(metrics)))]
			checks = append(checks, dropCheck{Reference: *r, comparison: comparison{Outcome: outcomeIndirect, Reason: metric}})
			if r.Records != "" && !changed[r.Records] {
				changed[r.Records] = true
				next = append(next, r.Records)
			}
		})
		if err != nil {
			return nil, err
		}
		slices.Sort(next)
		names = next
	}
	return checks, nil
}
