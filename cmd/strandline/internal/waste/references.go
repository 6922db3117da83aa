package waste

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// anyValue replaces a dashboard variable whose values come from data.
	anyValue = "any_value_of_variable"
	// maxVariableValues is the number of listed values of a variable that are tried. The others count as anyValue
	// and as metric names.
	maxVariableValues = 50
	// maxParsedBytes limits the memory for parsing one expression. The words of a larger one count as metrics.
	maxParsedBytes = 4 << 20
)

var (
	// isNumber matches the start of a number or a duration, in whose place anyValue would not parse.
	isNumber = regexp.MustCompile(`^-?\.?\d`)
	// quotedName matches a metric name that requires quotes.
	quotedName = regexp.MustCompile(`[\pL\pN_:]+(?:[-./][\pL\pN_:]+)+`)
	// token matches a matcher for the metric name, any other string, a range, an offset or a word.
	token = regexp.MustCompile(`(?:__name__\s*=~?\s*)?(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\x60[^\x60]*\x60)|\[[^\]]*\]|offset\s+\w+|[\w:]+`)
)

// Reference is a dashboard, rule or alert subscription.
type Reference struct {
	Kind string `json:"kind"` // dashboard, rule or subscription
	Name string `json:"name"`
	ID   string `json:"id,omitempty"` // of a dashboard or subscription, or the group of a rule
	Team string `json:"team,omitempty"`

	Reads []query.UsageKey `json:"-"`
	Words []string         `json:"-"` // that may be label names; sorted
	// AnyMetric is set for a dashboard with a variable that offers all metrics. Reads does not include them.
	AnyMetric bool `json:"-"`

	Queries    []ReferenceQuery `json:"-"`
	Evaluation Evaluation       `json:"-"`
	Records    string           `json:"-"` // the metric that a recording rule writes
}

// Evaluation specifies how the queries of a Reference are evaluated.
type Evaluation struct {
	Scope *scope.Scope // nil for all series
	// Rewritten is evaluated in place of the query of a rule, because a team's rules can read its results differently.
	Rewritten string
}

// ReferenceQuery is a query of a Reference.
type ReferenceQuery struct {
	Part  string // of a dashboard, such as "panel Disk usage"
	Expr  string // without variables; empty if the query cannot be evaluated
	Reads []query.UsageKey
}

// referenceCache avoids parsing unchanged dashboards and rules again. Its mutex also limits the memory for parsing.
type referenceCache struct {
	mu     sync.Mutex
	byText map[[sha256.Size]byte]Reference
}

// References returns the dashboards and rules, with warnings if some are missing. The caller must not change them.
func (s *Service) References(ctx context.Context) (list []Reference, warnings []string) {
	c, p := &s.references, s.o.Query.Parser()
	c.mu.Lock()
	defer c.mu.Unlock()
	current := map[[sha256.Size]byte]Reference{}
	add := func(kind, team, id, text string, within Evaluation, parse func() Reference) {
		hash := sha256.Sum256([]byte(text))
		r, ok := c.byText[hash]
		if !ok && ctx.Err() != nil {
			return
		} else if !ok {
			r = parse()
			r.Words = wordsOf(text)
		}
		current[hash] = r
		r.Kind = kind
		r.Team = team
		r.ID = id
		r.Evaluation = within
		list = append(list, r)
	}
	err := s.o.Dashboards(func(team, id string, text []byte) {
		add("dashboard", team, id, string(text), Evaluation{Scope: s.teamScope(ctx, team)}, func() Reference { return dashboardReference(p, id, text) })
	})
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("some dashboards could not be checked for the metrics that they use: %v", err))
	}
	for _, g := range s.o.Rules() {
		team := cmp.Or(g.Origin, &rules.Origin{}).Team
		access, err := s.o.RuleAccess(g.Origin)
		if err != nil { // A suspended rule still counts as use.
			access = &auth.Access{}
		}
		for _, r := range g.Rules {
			within := Evaluation{Scope: access.For(r.Query).Reads, Rewritten: r.ExpressionFor(access)}
			text := fmt.Sprintln(r.Name, r.Alerting, r.Query, r.Labels, r.Annotations)
			add("rule", team, g.Name, text, within, func() Reference { return ruleReference(p, &r) })
		}
	}
	s.o.Subscriptions(func(team, id, name, expr string) {
		access := cmp.Or(s.o.SubscriptionAccess(id), &auth.Access{})
		add("subscription", team, id, fmt.Sprintln(name, expr), Evaluation{Scope: access.For(expr).Reads}, func() Reference {
			q := referenceQuery(p, "", expr)
			return Reference{Name: name, Reads: q.Reads, Queries: []ReferenceQuery{q}}
		})
	})
	c.byText = current
	return list, warnings
}

// teamScope returns the series that the members of a team see in its dashboards. It returns nil, for all series, if
// they do not have one scope, or if the context has no identity.
func (s *Service) teamScope(request context.Context, team string) *scope.Scope {
	if team == "" {
		return nil
	}
	owner, err := auth.OwnerFor(request, team)
	if err != nil {
		return nil
	}
	access, err := s.o.OwnerAccess(owner)
	if err != nil {
		return nil
	}
	return access.Reads
}

func ruleReference(p parser.Parser, r *rules.Spec) Reference {
	ref := Reference{Name: r.Name, Reads: ruleReads(p, r).keys(), Queries: []ReferenceQuery{referenceQuery(p, "", r.Query)}}
	if !r.Alerting {
		ref.Records = r.Name
	}
	return ref
}

// ruleReads returns what the expression of a rule reads, and what its templates may query once it fires.
func ruleReads(p parser.Parser, r *rules.Spec) keySet {
	reads := keySet{}.add(p, r.Query)
	for _, templates := range []labels.Labels{r.Labels, r.Annotations} {
		templates.Range(func(l labels.Label) {
			if strings.Contains(l.Value, "{{") && strings.Contains(l.Value, "query") {
				reads.addWords(l.Value)
			}
		})
	}
	return reads
}

func dashboardReference(p parser.Parser, id string, text []byte) Reference {
	d, err := dashboards.Parse(id, text)
	if err != nil {
		return Reference{Name: id, Reads: keySet{}.addWords(string(text)).keys()}
	}
	reads := dashboardReads(p, d)
	anyMetric := reads.addOffered(p, d)
	return Reference{Name: d.Title, Reads: reads.keys(), AnyMetric: anyMetric, Queries: dashboardQueries(p, d)}
}

// dashboardReads returns what the panels, variables and annotations of a dashboard read.
func dashboardReads(p parser.Parser, d *dashboards.Dashboard) keySet {
	reads := keySet{}
	var exprs []string
	variants := 1
	for _, v := range d.Variables {
		exprs, variants = append(exprs, v.Query, v.Match), max(variants, len(v.Default)+len(v.Values))
		if known := slices.Concat(v.Default, v.Values); len(known) > maxVariableValues {
			reads.addWords(strings.Join(known[maxVariableValues:], " "))
		}
	}
	for _, a := range d.Annotations {
		exprs = append(exprs, a.Query)
	}
	for _, row := range d.Rows {
		for _, panel := range row.Panels {
			for _, q := range panel.Queries {
				exprs = append(exprs, q.Expr)
			}
		}
	}
	seen := map[[sha256.Size]byte]bool{}
	variants = min(variants, maxVariableValues)
	for i := range variants + 1 {
		values := d.ExampleValues(anyValue)
		for _, v := range d.Variables {
			if known := slices.Concat(v.Default, v.Values); i < min(len(known), variants) && len(v.Intervals) == 0 {
				values[v.Name] = known[i]
			} else if i == variants && len(known) > 1 && len(v.Intervals) == 0 && !isNumber.MatchString(known[0]) {
				values[v.Name] = anyValue // The last variant covers the combinations of values, as in net_${direction}_${unit}.
			}
		}
		for _, expr := range exprs {
			expr, _ = dashboards.Fill(expr, values) // With an unknown variable, it does not parse.
			if hash := sha256.Sum256([]byte(expr)); !seen[hash] {
				seen[hash] = true
				reads.add(p, expr)
			}
		}
	}
	return reads
}

type keySet map[query.UsageKey]bool

func (set keySet) keys() []query.UsageKey { return slices.Collect(maps.Keys(set)) }

// add adds the selectors of an expression, and returns the set.
func (set keySet) add(p parser.Parser, text string) keySet {
	if query.ParsedBytes(text) > maxParsedBytes {
		return set.addWords(text)
	}
	expr, err := p.ParseExpr(text)
	if err == nil {
		return set.addSelectors(query.UsageSelectors(expr)...)
	}
	// A variable can stand for any text, as in topk($n, queue_${name}_length), so look for patterns of names.
	for _, t := range token.FindAllString(text, -1) {
		if strings.HasPrefix(t, commonmodel.MetricNameLabel) {
			t = "{" + t + "}"
		} else if !strings.Contains(t, anyValue) {
			continue
		}
		if ms, err := p.ParseMetricSelector(t); err == nil {
			set.addSelectors(ms)
		}
	}
	return set.addWords(text)
}

func (set keySet) addSelectors(selectors ...[]*labels.Matcher) keySet {
	for _, ms := range selectors {
		if ms = withoutVariables(ms); len(ms) > 0 {
			key := query.UsageKeyOf(ms)
			key.Metric = strings.Clone(key.Metric)
			set[key] = true
		}
	}
	return set
}

// addWords treats every word as a metric name, because an invalid query may be corrected later.
func (set keySet) addWords(text string) keySet {
	for _, word := range slices.Concat(wordsOf(text), quotedName.FindAllString(text, -1)) {
		set[query.UsageKey{Metric: strings.Clone(word)}] = true
	}
	return set
}

// withoutVariables makes anyValue in a metric name match anything, and removes the other matchers that contain
// it. It returns nil if a variable is the whole name, because addOffered handles the values of that variable.
func withoutVariables(ms []*labels.Matcher) (out []*labels.Matcher) {
	for _, m := range ms {
		positive := m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp
		if !strings.Contains(m.Value, anyValue) {
			out = append(out, m)
		} else if pattern := m.Value; m.Name == commonmodel.MetricNameLabel && positive {
			if pattern == anyValue {
				return nil
			} else if m.Type == labels.MatchEqual {
				pattern = regexp.QuoteMeta(pattern)
			}
			out = append(out, &labels.Matcher{Type: labels.MatchRegexp, Name: m.Name, Value: strings.ReplaceAll(pattern, anyValue, ".*")})
		}
	}
	return out
}
