package rules

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file serves the groups that /api/v1/rules lists to a request, but that are not in its Collection: those of
// files, Kubernetes objects, SLOs and other teams, and the built-in ones. Grafana requests each listed group from the
// ruler API, and shows a 404 as a deletion in progress.

// writeListedGroup responds with a group that is not in the collection, or returns errNoDocument.
func writeListedGroup(rc *fasthttp.RequestCtx, c *Collection, s selection) error {
	// mimirtool does not save a group that already exists with the same rules.
	if bytes.HasPrefix(rc.UserAgent(), []byte("mimirtool/")) {
		return errNoDocument
	}
	g, err := c.listedGroup(s, func(o *Origin) bool { return !c.wouldOwn(o) })
	if err != nil {
		return err
	}
	if g == nil {
		return errNoDocument
	}
	text, err := yaml.Marshal(g)
	if err != nil {
		return err
	}
	sendYAML(rc, append([]byte("# READ-ONLY\n"), text...))
	return nil
}

// checkNotReadOnly returns an error if a selection names a listed group that the ruler API does not manage, and no
// stored one. Grafana offers to edit such a group, which would store a copy that is evaluated in addition.
func (c *Collection) checkNotReadOnly(s selection) error {
	if _, err := c.Get(groupID(s.namespace, s.name)); err == nil {
		return nil
	}
	// Other clients can save a group with the same name as another team's, because the ruler API does not list that one.
	rc, ok := c.request.(*fasthttp.RequestCtx)
	isGrafana := ok && bytes.HasPrefix(rc.UserAgent(), []byte("Grafana/"))
	g, err := c.listedGroup(s, func(o *Origin) bool { return o == nil || o.Kind != groupKind || isGrafana && !c.wouldOwn(o) })
	if err != nil || g == nil {
		return err
	}
	return &query.Error{Kind: query.Conflict, Err: fmt.Errorf("group %.200q of %.200q is read-only; change its rule file, Kubernetes object or SLO, "+
		"edit it as the team and tenant that own it, or use another namespace", s.name, s.namespace)}
}

// wouldOwn reports whether a group with this origin is a stored group of the collection's team and tenant. The
// Manager still has such a group for a moment after its deletion.
func (c *Collection) wouldOwn(o *Origin) bool {
	return o != nil && o.Kind == groupKind && o.Team == c.origin.Team && o.tenant == c.origin.Tenant
}

// listedGroup returns the selected group with the rules that /api/v1/rules lists to the request, or nil. It considers
// only the groups with an eligible origin.
func (c *Collection) listedGroup(s selection, eligible func(*Origin) bool) (*storedGroup, error) {
	// A proxy may have decoded and merged the slashes of a file name.
	wanted := path.Join("/", s.namespace, s.name)
	for _, g := range c.c.m.list() {
		if !eligible(g.spec.Origin) || path.Join("/", g.spec.File, g.spec.Name) != wanted {
			continue
		}
		listed, err := c.listedRules(g.spec)
		if err != nil {
			return nil, err
		}
		if len(listed) > 0 {
			return describeListed(g.spec, listed)
		}
	}
	return nil, nil
}

// listedRules returns the rules of a group that the request can see. With a scope, that depends on their alerts.
func (c *Collection) listedRules(spec *GroupSpec) (ruleList, error) {
	if rc, ok := c.request.(*fasthttp.RequestCtx); ok && scope.Of(rc) != nil {
		read := budget.Of(api.Context(context.Background(), rc))
		size := c.c.m.alertBytes()
		if err := read.Reserve(size); err != nil {
			return nil, err
		}
		defer read.Release(size)
	}
	c.c.mu.Lock()
	a := NewAPI(c.c.m, c.c.mu.parser, nil)
	c.c.mu.Unlock()
	var args fasthttp.Args
	args.Set("file[]", spec.File)
	args.Set("rule_group[]", spec.Name)
	args.Set("exclude_alerts", "true")
	data, _, err := a.rules(c.request, &args)
	if err != nil {
		return nil, err
	}
	groups := data.(ruleGroupsJSON).Groups
	i := slices.IndexFunc(groups, func(g groupJSON) bool { return g.spec().Key() == spec.Key() })
	if i < 0 {
		return nil, nil
	}
	return groups[i].Rules, nil
}

// describeListed converts a listed group to the format of the ruler API.
func describeListed(spec *GroupSpec, listed ruleList) (*storedGroup, error) {
	text, err := json.Marshal(listed) // The rules from other nodes are still encoded.
	if err != nil {
		return nil, err
	}
	var rules []alertingJSON // It has all fields of a recording rule.
	if err := json.Unmarshal(text, &rules); err != nil {
		return nil, err
	}
	g := &storedGroup{Name: spec.Name, Interval: formatSeconds(spec.Interval.Seconds()), QueryOffset: formatSeconds(spec.Offset.Seconds()), Limit: spec.Limit}
	for _, r := range rules {
		rule := storedRule{Expr: verbatim(r.Query), For: formatSeconds(r.Duration), KeepFiringFor: formatSeconds(r.KeepFiringFor),
			Labels: verbatimLabels(r.Labels), Annotations: verbatimLabels(r.Annotations)}
		if r.Type == "alerting" {
			rule.Alert = verbatim(r.Name)
		} else {
			rule.Record = verbatim(r.Name)
		}
		g.Rules = append(g.Rules, rule)
	}
	return g, nil
}

// formatSeconds returns a duration as in a rule file, or "" for 0.
func formatSeconds(seconds float64) string {
	if seconds == 0 {
		return ""
	}
	return commonmodel.Duration(time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)).String()
}

func verbatimLabels(ls labels.Labels) verbatimMap {
	m := verbatimMap{}
	ls.Range(func(l labels.Label) { m[verbatim(l.Name)] = verbatim(l.Value) })
	return m
}
