package query

import (
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// minUnwrappedList is the length from which unwrapLists changes a pattern. Shorter ones are cheap to compile,
// and keep their form when a query is printed.
const minUnwrappedList = 4 << 10

// unwrapLists removes the group around each long list of literals in a matcher, such as the (a|b|c) that
// Grafana makes of a variable with several values. Prometheus stores a bare list in a map, but compiles one in
// a group, which takes 40 times the memory. Spaces keep all other tokens at their positions.
func unwrapLists(text string) string {
	if len(text) < minUnwrappedList || !strings.Contains(text, "~") {
		return text
	}
	var out []byte
	var previous parser.ItemType
	for item := range tokens(text) {
		isPattern := item.Typ == parser.STRING && (previous == parser.EQL_REGEX || previous == parser.NEQ_REGEX)
		previous = item.Typ
		if !isPattern || len(item.Val) < minUnwrappedList {
			continue
		}
		quote := item.Val[:1]
		list, ok := groupedList(item.Val[1 : len(item.Val)-1])
		if !ok {
			continue
		}
		if out == nil {
			out = []byte(text)
		}
		copy(out[item.Pos:], quote+list+quote+strings.Repeat(" ", len(item.Val)-len(list)-2))
	}
	if out == nil {
		return text
	}
	return string(out)
}

// groupedList returns the alternatives of a pattern that is one group of literals, with optional anchors.
func groupedList(pattern string) (list string, ok bool) {
	list, opens := strings.CutPrefix(strings.TrimPrefix(pattern, "^"), "(")
	list, closes := strings.CutSuffix(strings.TrimSuffix(list, "$"), ")")
	list = strings.TrimPrefix(list, "?:")
	return list, opens && closes && !strings.ContainsAny(list, `\.+*?()[]{}^$`)
}
