package query_test

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

// TestHugeExpressions: what would keep the parser busy for minutes is refused, and a long list
// of values is not.
func TestHugeExpressions(t *testing.T) {
	f := newEngine(t, querytest.New(), nil)
	const n = 1_000_000
	for name, c := range map[string]struct {
		expr string
		ok   bool
	}{
		"brackets":  {strings.Repeat("(", n) + "1" + strings.Repeat(")", n), false},
		"open":      {strings.Repeat("(", n), false},
		"signs":     {strings.Repeat("-", n) + "1", false},
		"sums":      {strings.Repeat("1+", n) + "1", false},
		"functions": {strings.Repeat("abs(", n) + "m" + strings.Repeat(")", n), false},
		"matchers":  {"m{" + strings.Repeat(`a="b",`, n) + "}", false},
		"some sums": {strings.Repeat("1+", 1000) + "1", true},
		"values":    {`m{a=~"` + strings.Repeat("some-instance|", n/20) + `"}`, true},
	} {
		res, err := f.Instant(t.Context(), c.expr, time.Unix(0, 0), query.QueryOptions{})
		var typed *query.Error
		if c.ok != (err == nil) || err != nil && (!errors.As(err, &typed) || typed.Kind != query.BadData) {
			t.Errorf("%s: got %.200v", name, err)
		}
		if err == nil {
			res.Close()
		}
	}
}

// TestParserLimits checks that every entry point rejects expensive input, wherever it is hidden,
// and accepts realistic large input.
//
//tier:long
func TestParserLimits(t *testing.T) {
	p := query.NewParser(&query.Options{UnquotedUTF8Names: true})
	repeated := strings.Repeat("a{1000}", 100)
	var hosts []string
	for i := range 5000 {
		hosts = append(hosts, fmt.Sprintf(`10\\.0\\.%d\\.%d:9100|web-%d.example.com`, i/256, i%256, i))
	}
	variable := `m{instance=~"(` + strings.Join(hosts, "|") + `)"}`
	for name, c := range map[string]struct {
		text         string
		selector, ok bool
	}{
		"repetitions":          {`m{a=~"` + repeated + `"}`, true, false},
		"negative matcher":     {`m{a!~'` + repeated + `'}`, true, false},
		"after a comment":      {"m{a=~ # \"\n`" + repeated + "`}", true, false},
		"after a UTF-8 name":   {`größe.m{ä=~"` + repeated + `"}`, true, false},
		"escaped braces":       {`m{a=~"` + strings.Repeat(`a\x7b1000}`, 100) + `"}`, true, false},
		"across matchers":      {"m{" + strings.Repeat(`a=~"a{1000}",`, 100) + "}", true, false},
		"many matchers":        {"é{" + strings.Repeat(`a="b",`, 100_000) + "}", true, false},
		"equality":             {`m{a="` + repeated + `"}`, true, true},
		"multi-value variable": {variable, true, true},
		"UUID":                 {`m{a=~"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}",b=~"(?i)/api/[^/]+/\\S{1,255}|\\pL+"}`, true, true},
		"variable used twice":  {variable + "/" + variable, false, true},
		"label_replace":        {`label_replace((m),"a","b","c",("` + repeated + `"))`, false, false},
		"replacement text":     {`label_replace(m,"a","` + repeated + `","c",".*")`, false, true},
		"doubling":             {strings.Repeat("label_join(", 10) + "m" + strings.Repeat(`,"a","","a","a")`, 10), false, false},
		"parallel doubling":    {strings.Repeat(`label_join(m,"a","","a","a") or `, 100) + "m", false, true},
		"chain of mappings":    {strings.Repeat("label_replace(", 300) + "m" + strings.Repeat(`,"a","x-$1","b","(.*)")`, 300), false, true},
		"long chain":           {strings.Repeat(`rate(http_requests_total{job="api",handler="/api/v1/query"}[5m]) or `, 1000) + "m", false, true},
	} {
		check := func(entry string, err error) {
			if c.ok && err != nil || !c.ok && !errors.Is(err, query.ErrTooExpensive) {
				t.Errorf("%s: %s returned %.200v", name, entry, err)
			}
		}
		_, err := p.ParseExpr(c.text)
		check("ParseExpr", err)
		if c.selector {
			_, err = p.ParseMetricSelector(c.text)
			check("ParseMetricSelector", err)
			_, err = p.ParseMetricSelectors([]string{"m", c.text})
			check("ParseMetricSelectors", err)
		}
	}
}

// TestStepLimits checks that queries with too many steps are rejected before they are evaluated,
// and that the limits grow with MaxSamples.
func TestStepLimits(t *testing.T) {
	for _, c := range []struct {
		expr       string
		maxSamples int
		limit      string
	}{
		{"max_over_time(rate(m[5m])[1y:15s])", 0, ""},
		{"max_over_time(m[1y:10s])", 0, "subquery steps"},
		{"max_over_time(m[1y:10s])", 100_000_000, ""},
		{"max_over_time(m[1y:1s-999ms])", 0, "subquery steps"},
		{"max_over_time(m[10y:])", 0, "subquery steps"},
		{"max_over_time(max_over_time(m[1m:1s])[1y:1d])", 0, "subquery steps"},
		{"max_over_time((m+m+m+m)[1y:15s])", 0, "steps in all subexpressions"},
		{"max_over_time(max_over_time(m[7d:1m])[7d:1m])", 0, ""},
		{"max_over_time(quantile_over_time(0.5, m[7d:1m])[7d:1m])", 0, "points in subquery windows"},
		{`count_values("v", m)[1d:1s]`, 0, "steps in count_values"},
	} {
		e := newEngine(t, querytest.New(), &query.Options{MaxSamples: c.maxSamples})
		q, err := e.Upstream().NewInstantQuery(t.Context(), e.Queryable(), nil, c.expr, time.Unix(0, 0))
		got := ""
		if limit, ok := errors.AsType[*model.LimitError](err); ok {
			got = limit.What
		} else if err != nil {
			t.Fatal(err)
		} else {
			q.Close()
		}
		if got != c.limit {
			t.Errorf("%s: exceeded limit %q, want %q", c.expr, got, c.limit)
		}
	}
}

// TestCountValuesMemory checks that the space which the Prometheus engine reserves for each distinct
// value counts against the sample limit, and that the check does not change the result.
func TestCountValuesMemory(t *testing.T) {
	startTimestamps := true                 // selects the Prometheus engine
	for expr, want := range map[string]int{ // number of series; 0 if the limit is exceeded
		`count_values("v", vector(time()))`:                                                                      0,
		`count_values("v", vector(time() % 50))`:                                                                 50,
		`count_values("v", vector(time() % 51))`:                                                                 0,
		`count_values("v", max_over_time(vector(time() % 5)[1s:1s] offset 1s))`:                                  5,
		`count(count_values("v", vector(time())))`:                                                               0,
		`max_over_time(count_values("v", vector(time()))[200s:1s] @ 1000)`:                                       0,
		`max_over_time(count_values("v", vector(time() % 3))[200s:1s] @ 1000)`:                                   3,
		`count_values by (a) ("v", vector(time() % 30) or label_replace(vector(time() % 30), "a", "b", "", ""))`: 0,
		`count_values("v", vector(time() % 30) or label_replace(vector(time() % 30), "a", "b", "", ""))`:         30,
	} {
		e := newEngine(t, querytest.New(), &query.Options{MaxSamples: 50 * 200})
		opts := promql.NewPrometheusQueryOpts(false, 0, &startTimestamps)
		q, err := e.Upstream().NewRangeQuery(t.Context(), e.Queryable(), opts, expr, time.Unix(1, 0), time.Unix(200, 0), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		m, err := q.Exec(t.Context()).Matrix()
		if _, exceeded := errors.AsType[promql.ErrTooManySamples](err); len(m) != want || exceeded != (want == 0) {
			t.Errorf("%s: %d series, want %d; error: %v", expr, len(m), want, err)
		}
		q.Close()
	}
}

// FuzzParser checks that the limits do not change the result for other input, and that no accepted
// matcher compiles to a large program.
func FuzzParser(f *testing.F) {
	for _, seed := range []string{`m{a=~"(a{1000}){1000}"}`, `é.a{b!~"\\pL{1000}"} # "`, `label_replace(m,"a","$1$1","b",("(.*)"))`, `label_join(m,"a","")`,
		`count_values(("a"), absent_over_time(m{a="b"}[1.5*step():] offset -(1m)))`, "){a=~`", `m{a=~"` + strings.Repeat("a{999,}", 200) + `"}`} {
		f.Add(seed)
	}
	bounded, plain := query.NewParser(&query.Options{UnquotedUTF8Names: true}), parser.NewParser(parser.Options{EnableUnquotedUTF8Names: true})
	f.Fuzz(func(t *testing.T, text string) {
		expr, err := bounded.ParseExpr(text)
		if errors.Is(err, query.ErrTooExpensive) {
			return
		}
		want, wantErr := plain.ParseExpr(text)
		if (err == nil) != (wantErr == nil) {
			t.Fatalf("got %v, want %v", err, wantErr)
		}
		if err != nil {
			return
		}
		if expr.String() != want.String() {
			t.Errorf("got %q, want %q", expr, want)
		}
		for _, m := range slices.Concat(parser.ExtractSelectors(expr)...) {
			re, err := syntax.Parse(m.GetRegexString(), syntax.Perl)
			if err != nil {
				continue
			}
			if prog, err := syntax.Compile(re.Simplify()); err == nil && len(prog.Inst) > 100_000+4*len(text) {
				t.Errorf("%s compiles to %d instructions", m, len(prog.Inst))
			}
		}
	})
}

func TestUnquotedNameErrorNamesItsFeature(t *testing.T) {
	const feature = "promql-unquoted-utf8-names"
	strict := query.NewParser(&query.Options{})
	lenient := query.NewParser(&query.Options{UnquotedUTF8Names: true})

	for _, selector := range []string{"http.server.requests", `up{service.name="a"}`, "job:a.b:sum", "température"} {
		_, err := strict.ParseExpr("sum(rate(" + selector + "[5m]))")
		require.ErrorContains(t, err, feature, selector)
		_, err = strict.ParseMetricSelector(selector)
		require.ErrorContains(t, err, feature, selector)
		_, err = strict.ParseMetricSelectors([]string{"up", selector})
		require.ErrorContains(t, err, feature, selector)

		_, err = lenient.ParseExpr(selector)
		require.NoError(t, err, selector)
		_, err = lenient.ParseExpr(selector + " +")
		require.NotContains(t, err.Error(), feature, selector)
	}

	for _, text := range []string{"up * 0.5 +", `up{a="b.c"} +`, `{"a.b"} +`, "up +\u00a01", "up{a=“b”}"} {
		_, err := strict.ParseExpr(text)
		require.NotContains(t, err.Error(), feature, text)
	}
}
