package backfill

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

const maxRequestBytes = 8 << 10

// Request selects recording rules and a time range. Empty fields match all rules.
type Request struct {
	Rule  string `json:"rule,omitempty"` // the recorded metric
	Group string `json:"group,omitempty"`
	File  string `json:"file,omitempty"` // or namespace, as in /api/v1/rules
	SLO   string `json:"slo,omitempty"`
	// Team is required if the rules of several teams match. "" selects the rules that have no team.
	Team *string `json:"team,omitempty"`
	// Tenant selects the rules of one tenant, and "" those that have none.
	Tenant *string `json:"tenant,omitempty"`
	// Labels must be labels of the rule. They distinguish SLOs of one team that have the same name.
	Labels map[string]string `json:"labels,omitempty"`
	Start  time.Time         `json:"start"`
	End    time.Time         `json:"end,omitzero"` // default and maximum: now
	// Recompute replaces the stored results of the selected rules where possible. The rules that they read are not evaluated.
	Recompute bool `json:"recompute,omitempty"`
	// DryRun reports what a recomputation would do, and writes nothing.
	DryRun bool `json:"dryRun,omitempty"`
	// Definition, if set, must be the Status.Definition of the selected rules, such as that of a dry run.
	Definition string `json:"definition,omitempty"`
	// IgnoreDeletions also recomputes the results whose input may have been deleted, or removed by a former retention rule.
	IgnoreDeletions bool `json:"ignoreDeletions,omitempty"`
}

func decodeRequest(body []byte, now time.Time) (req Request, err error) {
	if len(body) > maxRequestBytes {
		return req, fmt.Errorf("the request is larger than %d bytes", maxRequestBytes)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&req); err != nil {
		return req, err
	}
	if req.End.IsZero() || req.End.After(now) {
		req.End = now
	}
	req.Start = req.Start.UTC().Truncate(time.Millisecond)
	req.End = req.End.UTC()
	switch {
	case req.Rule+req.Group+req.SLO == "":
		return req, errors.New("specify a rule, a group or an SLO")
	case req.DryRun && !req.Recompute:
		return req, errors.New("a dry run requires recompute")
	case req.Start.Unix() <= 0 || !req.Start.Before(req.End):
		return req, errors.New("start must be a time after 1970 that is in the past and before end")
	}
	return req, nil
}

// choose returns the rules that the request selects, and sets its Team. It fails if they belong to several teams or SLOs.
func (req *Request) choose(rules []*plannedRule) ([]*plannedRule, error) {
	rules = slices.DeleteFunc(slices.Clone(rules), func(r *plannedRule) bool { return !req.selects(r) })
	if len(rules) == 0 {
		return nil, ErrNoRule
	}
	choices := map[string]bool{}
	for _, r := range rules {
		choice := fmt.Sprintf("--team %q", r.group.spec.Team)
		if req.SLO != "" {
			r.outputLabels().MatchLabels(false, commonmodel.MetricNameLabel, "slo", SLOTeamLabel).Range(func(l labels.Label) {
				choice += fmt.Sprintf(" --label %q", l.Name+"="+l.Value)
			})
		}
		choices[choice] = true
	}
	if len(choices) > 1 {
		return nil, fmt.Errorf("the name is ambiguous; add one of these options, or the fields team and labels in the API: %.2000s",
			strings.Join(slices.Sorted(maps.Keys(choices)), "; "))
	}
	req.Team = new(rules[0].group.spec.Team)
	return rules, nil
}

func (req *Request) selects(r *plannedRule) bool {
	g := r.group
	ls := r.outputLabels()
	confined := labels.NewBuilder(ls)   // The status of an SLO also has the labels that its team adds.
	_ = g.spec.Access.Confine(confined) // The evaluation reports the error.
	for name, value := range req.Labels {
		if ls.Get(name) != value && confined.Get(name) != value {
			return false
		}
	}
	matches := func(want, have string) bool { return want == "" || want == have }
	return matches(req.Rule, r.spec.Name) && matches(req.Group, g.spec.Name) && matches(req.File, g.spec.File) &&
		(req.SLO == "" || g.spec.SLO && ls.Get("slo") == req.SLO) &&
		(req.Team == nil || *req.Team == g.spec.Team) && (req.Tenant == nil || *req.Tenant == g.spec.Tenant)
}
