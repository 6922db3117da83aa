package churntest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Expr returns an expression with at least one join of the metrics of [Series]. Its ranges and
// offsets are small multiples of window.
//
// Prometheus returns the series of a join in random order, so no expression depends on that order,
// except for the rounding of an outermost avg (see [Exact]).
func Expr(r *rand.Rand, window time.Duration) string {
	g := grammar{r, window.Milliseconds()}
	expr := g.join(r.IntN(3))
	switch r.IntN(12) {
	case 0:
		return fmt.Sprintf("avg(%s) by (%s)", expr, g.keys())
	case 1, 2, 3, 4, 5:
		return g.aggregate(g.keys(), expr)
	}
	return expr
}

// Exact reports whether Prometheus always returns the same bits for an expression of [Expr].
func Exact(expr string) bool { return !strings.HasPrefix(expr, "avg(") }

type grammar struct {
	r      *rand.Rand
	window int64
}

func (g grammar) pick(of ...string) string { return pick(g.r, of...) }

// keys returns a list of labels to match on or group by.
func (g grammar) keys() string {
	return g.pick("ns, pod", "ns, pod", "ns, pod", "ns, pod", "ns", "ns", "pod", "ns, pod, container", "node", "owner", "ns, missing", "")
}

// selector often has a matcher, on a matching label or another one, that the other side lacks.
func (g grammar) selector(name string) string {
	if g.r.IntN(2) == 0 {
		return name
	}
	return name + "{" + g.pick(`ns="a"`, `ns="b"`, `ns="a|b."`, `ns=""`, `ns!="a"`, `ns=~"a|b"`, `pod=~"p0.*"`, `pod!~".*[02468]"`,
		`ns="a", pod=~".*[1-5]"`, `container!="app"`, `node!="n1"`, `owner!="o0"`, `uid!="1"`, g.pick(`ns="none"`, `ns!=""`)) + "}"
}

func (g grammar) offset() string {
	return g.pick("", "", "", "", "", "", "", fmt.Sprintf(" offset %dms", g.window*pick[int64](g.r, 1, 3)))
}

func (g grammar) overTime(function, name string) string {
	return fmt.Sprintf("%s(%s[%dms]%s)", function, g.selector(name), g.window*pick[int64](g.r, 1, 1, 2, 4), g.offset())
}

func (g grammar) histograms() string {
	return g.pick(g.selector("latency"), g.overTime("rate", "latency"))
}

// leaf returns an expression without a join.
func (g grammar) leaf() string {
	switch g.r.IntN(12) {
	case 0, 1, 2:
		return g.overTime(g.pick("rate", "rate", "increase", "irate"), "cpu_total")
	case 3, 4:
		return g.overTime(g.pick("max_over_time", "avg_over_time", "count_over_time", "last_over_time"), "memory")
	case 5:
		return g.pick(g.histograms(), g.histograms(), "histogram_count("+g.overTime("increase", "latency")+")")
	case 6:
		return g.selector(g.pick("pod_info", "pod_owner")) + g.offset()
	case 7:
		return g.pick("("+g.selector("memory")+" > 50)", "(8 * "+g.selector("memory")+")", `{__name__=~"memory|cpu_total"}`,
			"avg by (ns, pod) ("+g.selector("memory")+")",
			"topk(2, "+g.selector("memory")+")", "timestamp("+g.selector("memory")+")", "absent("+g.selector("pod_owner")+")")
	}
	return g.selector("memory") + g.offset()
}

func (g grammar) operand(depth int) string {
	expr := g.leaf()
	if depth > 0 && g.r.IntN(2) == 0 {
		expr = "(" + g.join(depth-1) + ")"
	}
	switch g.r.IntN(12) {
	case 0:
		return g.aggregate(g.keys(), expr)
	case 1: // a matching label that differs from the stored one
		return fmt.Sprintf(g.pick(`label_replace(%s, "ns", "b", "ns", "a")`, `label_replace(%s, "node", "n$1", "pod", "p(.).*")`,
			`label_replace(%s, "pod", "", "container", "proxy")`, `label_join(%s, "owner", "", "ns", "missing")`), expr)
	case 2:
		return fmt.Sprintf("last_over_time(%s[%dms:%dms])", "("+expr+")", 2*g.window, g.window)
	}
	return expr
}

func (g grammar) aggregate(keys, expr string) string {
	op := g.pick("sum", "sum", "sum", "count", "group", "max", "min")
	if (op == "max" || op == "min") && strings.Contains(expr, " - ") {
		op = "sum" // the extreme of 0 and -0 depends on their order
	}
	if g.r.IntN(5) == 0 {
		return fmt.Sprintf("%s without (%s) (%s)", op, otherLabels(keys), expr)
	}
	return fmt.Sprintf("%s by (%s) (%s)", op, keys, expr)
}

func otherLabels(keys string) string {
	all := []string{"ns", "pod", "container", "node", "uid", "owner", "alias"}
	return strings.Join(slices.DeleteFunc(all, func(name string) bool { return strings.Contains(keys, name) }), ", ")
}

// unique returns an expression that usually has at most one series for each value of keys.
func (g grammar) unique(keys string, depth int) string {
	switch n := g.r.IntN(12); {
	case n == 0:
		return g.operand(depth)
	case n < 8 && keys == "ns, pod":
		info := g.selector("pod_info")
		return g.pick(info, info, g.selector("pod_owner"), "topk by (ns, pod) (1, max by (ns, pod, node) ("+info+"))",
			`label_replace(`+g.selector("pod_alias")+`, "pod", "$1", "alias", "pod/(.*)")`)
	case n < 5 && keys == "ns":
		return g.selector("quota")
	}
	return g.aggregate(keys, g.operand(depth))
}

func (g grammar) join(depth int) string {
	keys := g.keys()
	matching := g.pick("on ("+keys+")", "on ("+keys+")", "ignoring ("+otherLabels(keys)+")")
	op := g.pick("*", "*", "*", "/", "/", "+", "-", "%", ">", "<=", "!=", "> bool", "== bool")
	include := g.pick("", "", "node", "owner", "node, owner", "uid", "container")
	if slices.ContainsFunc(strings.Split(include, ", "), func(name string) bool { return strings.Contains(keys, name) }) {
		include = "" // the parser rejects a label that is in both lists
	}
	switch g.r.IntN(13) {
	case 0, 1, 2, 3:
		return fmt.Sprintf("%s %s %s group_left (%s) %s", g.operand(depth), op, matching, include, g.unique(keys, depth))
	case 4, 5:
		return fmt.Sprintf("%s %s %s group_right (%s) %s", g.unique(keys, depth), op, matching, include, g.operand(depth))
	case 6:
		return fmt.Sprintf("%s %s %s %s", g.unique(keys, depth), op, g.pick(matching, matching, ""), g.unique(keys, depth))
	case 7: // a repeated subexpression
		x := g.operand(depth)
		return g.pick(x+" "+op+" "+x, x+" / "+matching+" group_left () "+g.aggregate(keys, x), "("+x+" > 30) or "+x, g.aggregate(keys, x)+" "+op+" "+g.aggregate(keys, x))
	case 8: // one selector contains the other, as in an error ratio
		return fmt.Sprintf("sum by (%s) (rate(%s[%dms])) / sum by (%[1]s) (rate(cpu_total[%[4]dms]%s))", keys, g.selector("cpu_total"), g.window, g.window*pick[int64](g.r, 1, 1, 2), g.offset())
	case 9: // operators that keep native histograms
		return g.histograms() + " " + g.pick(g.pick("* ", "/ ")+matching+" group_left ("+include+") "+g.unique(keys, depth),
			g.pick("+ ", "- ", "== ")+g.histograms(), g.pick("and ", "or ", "unless ")+matching+" "+g.operand(depth))
	}
	return fmt.Sprintf("%s %s %s %s", g.operand(depth), g.pick("and", "or", "unless"), g.pick(matching, matching, matching, ""), g.operand(depth))
}
