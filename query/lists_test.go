package query_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
)

// TestGroupedLists verifies that a long list in a group costs as little as a bare one, and that every pattern
// keeps its meaning and its place in the query.
func TestGroupedLists(t *testing.T) {
	var pods []string
	for i := range 500 {
		pods = append(pods, fmt.Sprintf("checkout-%08x", i))
	}
	list, own, reference := strings.Join(pods, "|"), query.NewParser(&query.Options{}), parser.NewParser(parser.Options{})
	bare := query.ParsedBytes(`m{pod=~"` + list + `"}`)
	for pattern, cheap := range map[string]bool{
		`"(LIST)"`: true, `'^(LIST|)$'`: true, "`(?:LIST)`": true,
		`"(LIST)|(x)"`: false, `"(LIST)x"`: false, `"(?i:LIST)"`: false, `"(LIST|.)"`: false, `"(LIST|\x2e)"`: false,
	} {
		selector := `m{pod=~` + strings.Replace(pattern, "LIST", list, 1) + `}`
		if n := query.ParsedBytes(selector); (n < 2*bare) != cheap {
			t.Errorf("%s is charged %d bytes, and the bare list %d", pattern, n, bare)
		}
		got, err := own.ParseExpr(selector + " + other")
		if err != nil {
			t.Fatal(err)
		}
		want, _ := reference.ParseExpr(selector + " + other")
		if got.PositionRange() != want.PositionRange() {
			t.Errorf("%s: the expression is at %v, want %v", pattern, got.PositionRange(), want.PositionRange())
		}
		sets, err := own.ParseMetricSelectors([]string{selector})
		if err != nil {
			t.Fatal(err)
		}
		original := parser.ExtractSelectors(want)[0][0]
		for _, matcher := range []*labels.Matcher{parser.ExtractSelectors(got)[0][0], sets[0][0]} {
			if isBare := strings.HasPrefix(matcher.Value, list); isBare != cheap {
				t.Errorf("%s is parsed as a bare list: %t", pattern, isBare)
			}
			for _, value := range []string{"", "x", pods[7], pods[7] + "x", strings.ToUpper(pods[7]), "(" + pods[0]} {
				if matcher.Matches(value) != original.Matches(value) {
					t.Errorf("%s matches %q: %t", pattern, value, matcher.Matches(value))
				}
			}
		}
	}
}
