package rules

import (
	"context"
	"path"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/rules/internal/ruler"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// findListed implements ruler.Request.FindListed.
func (c *Collection) findListed(namespace, name string, otherOwners bool) (*ruler.ListedGroup, error) {
	// A proxy may have decoded and merged the slashes of a file name.
	wanted := path.Join("/", namespace, name)

	for _, spec := range c.c.m.listedSpecs() {
		// The Manager still has a stored group for a moment after its deletion.
		o := spec.Origin
		isStored := o != nil && o.Kind == groupKind
		isOwn := isStored && o.Team == c.client.Team && o.tenant == c.client.Tenant
		isEligible := !isStored || otherOwners && !isOwn
		if !isEligible || path.Join("/", spec.File, spec.Name) != wanted {
			continue
		}

		listed, err := c.listedRules(spec)
		if err != nil {
			return nil, err
		}
		if len(listed) > 0 {
			return &ruler.ListedGroup{Name: spec.Name, Interval: spec.Interval, Offset: spec.Offset, Limit: spec.Limit, Rules: listed}, nil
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
