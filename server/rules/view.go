package rules

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/teamresults"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file evaluates the query of a request as a rule would, for previews and graphs. The access of the rule only narrows
// the scope of the request, so a view never shows a series that its viewer cannot read.

// paramView is the parameter with a ruleView.
const paramView = "rule_view"

const (
	unknownViewWarning = "the rule is deleted or not visible to you, so this result is computed from all series in your scope and can differ from the rule's"
	partialViewWarning = "the rule also reads series outside your scope, so its value can differ from this result"
)

// ruleView selects a stored document if it has a Kind, and otherwise a configured group.
type ruleView struct {
	Kind   string  `json:"kind"`
	Team   *string `json:"team"` // default: that of the request
	Tenant string  `json:"tenant"`
	ID     string  `json:"id"`
	// Draft selects the access that the document would have if the request saved it. It need not exist yet.
	Draft bool   `json:"draft"`
	File  string `json:"file"`
	Group string `json:"group"`
	// Expr is the whole expression of the rule, if the query is only a part of it.
	Expr string `json:"expr"`
}

func decodeView(text string) (v ruleView, _ error) {
	if len(text) > document.MaxSize {
		return v, fmt.Errorf("the maximum size is %d KiB", document.MaxSize>>10)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&v)
	return v, err
}

// ViewOf returns the access with which the rule in the parameter rule_view would evaluate an expression. It returns nil if
// there is no such parameter, or if the request cannot see that rule.
func (c *Catalog) ViewOf(ctx context.Context, params routing.Params, expr string) (*auth.Access, error) {
	text := params.Get(paramView)
	if text == "" {
		return nil, nil
	}
	v, err := decodeView(text)
	if err != nil {
		return nil, routing.BadParam(paramView, err)
	}
	g := c.groupOfView(params.Request, &v)
	if g == nil {
		return nil, nil
	}
	access, suspended := c.AccessOf(g.Origin)
	if suspended != nil {
		access = g.Origin.SavedAccess()
	}
	expr = cmp.Or(v.Expr, expr)
	err = c.whileParsing(ctx, expr, func() { access = g.restrictInput(g.confine(access).For(expr)) })
	return access, err
}

// whileParsing calls parse, after it has reserved the memory for parsing an expression. The request may not be admitted yet.
func (c *Catalog) whileParsing(ctx context.Context, expr string, parse func()) error {
	if size := query.ParsedBytes(expr); size > query.FreeParsedBytes {
		_, read, err := c.m.o.Budget.Admit(ctx, budget.Request{})
		if err != nil {
			return err
		}
		defer read.Close()
		if _, err := read.ReserveParse(size); err != nil {
			return err
		}
	}
	parse()
	return nil
}

// groupOfView returns a group with the access that a view selects, or nil.
func (c *Catalog) groupOfView(request context.Context, v *ruleView) *GroupSpec {
	if v.Kind == "" {
		return c.configuredGroup(v.File, v.Group)
	}
	team := auth.Of(request).Team
	if v.Team != nil {
		team = *v.Team
	}
	if v.Draft {
		if origin, err := c.draftOrigin(request, v, team); err == nil {
			return &GroupSpec{Origin: origin}
		}
		if v.ID == "" && team == auth.Of(request).Team { // A client that cannot save rules can still preview them.
			return &GroupSpec{Origin: &Origin{Team: team, Owner: auth.OwnerOf(request)}}
		}
	}
	for _, d := range c.Documents(v.Kind) {
		isSelected := d.Team == team && d.ID == v.ID && d.Listed().Tenant == v.Tenant
		if isSelected && c.Visibility(request, &d.Origin) != VisibleIfOwned {
			return &GroupSpec{Origin: &d.Origin}
		}
	}
	return nil
}

// configuredGroup returns a group that is not stored. If this node lacks it, the result is a group of the operator.
func (c *Catalog) configuredGroup(file, name string) *GroupSpec {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.mu.configured {
		if g := &c.mu.configured[i]; g.File == file && g.Name == name {
			return g
		}
	}
	return &GroupSpec{}
}

// draftOrigin returns the origin that the document of a view would get if the request saved it.
func (c *Catalog) draftOrigin(request context.Context, v *ruleView, team string) (*Origin, error) {
	var args fasthttp.Args
	args.Set("team", team)
	args.Set("tenant", v.Tenant)
	collection, err := c.collectionOf(request, v.Kind, &args)
	if err != nil {
		return nil, err
	}
	return collection.NextOrigin(v.ID)
}

// Expression returns what a rule with the access of ctx evaluates for an expression; see Spec.ExpressionFor.
func (c *Catalog) Expression(ctx context.Context, expr string) string {
	team := auth.AccessIn(ctx).Team
	c.mu.Lock()
	p := c.mu.parser
	documents := slices.DeleteFunc(slices.Clone(c.mu.documents), func(d *Document) bool { return d.Team != team })
	c.mu.Unlock()
	recorded := recordedNames(documents)[team]
	if len(recorded) == 0 {
		return expr
	}
	return teamresults.FindSelectors(expr, p).Rewrite(recorded).For(auth.AccessIn(ctx), expr)
}

// InView returns the context and the expression with which the rule in the parameter rule_view would evaluate the parameter
// query. The warnings state why the result can still differ from that of the rule, or which input the rule ignores. It
// implements api.Options.InView.
func (p *Previews) InView(ctx context.Context, params routing.Params) (_ context.Context, expr string, warnings []string, _ error) {
	expr = params.Get("query")
	if p.Catalog == nil || params.Get(paramView) == "" {
		return ctx, expr, nil, nil
	}
	access, err := p.Catalog.ViewOf(ctx, params, expr)
	if err != nil {
		return ctx, expr, nil, err
	}
	if access == nil {
		return ctx, expr, []string{unknownViewWarning}, nil
	}
	isPartial := !scope.Of(ctx).Contains(access.Reads)
	inView := access.Context(ctx)
	var ignored [][]*labels.Matcher
	err = p.Catalog.whileParsing(ctx, expr, func() {
		if isPartial && p.combinesSeries(expr) {
			warnings = []string{partialViewWarning}
		}
		ignored = p.m.teamMetrics.IgnoredBy(access, expr)
		expr = p.Catalog.Expression(inView, expr)
	})
	hidden := teamresults.HiddenInputWarnings(ignored, func(check string) (promql.Vector, error) {
		return engineQuery(p.q, query.QueryOptions{Client: quota.Client(params.Request)})(ctx, check, p.m.o.Clock.Now())
	})
	return inView, expr, append(warnings, hidden...), err
}

// combinesSeries reports whether one result of an expression can depend on several series.
func (p *Previews) combinesSeries(text string) (combines bool) {
	expr, err := p.q.Parser().ParseExpr(text)
	if err != nil { // The query reports it.
		return false
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.AggregateExpr:
			combines = true
		case *parser.BinaryExpr:
			matching := n.VectorMatching
			combines = combines || matching != nil && (matching.On || len(matching.MatchingLabels) > 0)
		case *parser.Call:
			f := query.DescribeFunction(n.Func.Name)
			combines = combines || f.Absent || f.SelectsSeries || n.Func.Name == "scalar"
		}
		return nil
	})
	return combines
}
