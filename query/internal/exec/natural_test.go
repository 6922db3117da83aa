package exec

import (
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// checkNaturalLess compares naturalLess with Prometheus, which swaps two samples if the second precedes the first.
func checkNaturalLess(t *testing.T, a, b string) {
	if a == b {
		return
	}
	v := promql.Vector{{Metric: labels.FromStrings("l", b)}, {Metric: labels.FromStrings("l", a)}}
	sorted, _ := promql.FunctionCalls["sort_by_label"]([]promql.Vector{v}, nil, parser.Expressions{nil, &parser.StringLiteral{Val: "l"}}, nil)
	if want := sorted[0].Metric.Get("l") == a; naturalLess(a, b) != want {
		t.Errorf("naturalLess(%q, %q) is not %t", a, b, want)
	}
}

func TestNaturalOrderEqualsPrometheus(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"0", "1", "2", "9", "10", "a", "b", "-", "+", ".", "é", "\xff", "9223372036854775807", "9223372036854775808"}
	extend := func(s string) string {
		for range random.IntN(4) {
			s += parts[random.IntN(len(parts))]
		}
		return s
	}
	for range 20_000 {
		prefix := extend("")
		checkNaturalLess(t, extend(prefix), extend(prefix))
	}
}

func FuzzNaturalLess(f *testing.F) {
	f.Add("pod-01a", "pod-1")
	f.Fuzz(checkNaturalLess)
}
