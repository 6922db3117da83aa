package dash

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
)

// maxGroupingLabels limits the parameter by, which becomes part of queries and cache keys.
const maxGroupingLabels = 64

// grouping has the names of the labels by which series are combined. If it is empty, all series form one group. If it is nil,
// each series is listed.
type grouping []string

// parseGrouping reads the parameter by.
func parseGrouping(args *fasthttp.Args) (grouping, error) {
	if !args.Has("by") {
		return nil, nil
	}

	by := grouping{}
	for _, list := range args.PeekMulti("by") {
		for name := range strings.SplitSeq(string(list), ",") {
			name = strings.TrimSpace(name)
			if name == "" || slices.Contains(by, name) {
				continue
			}
			if !utf8.ValidString(name) || name == prommodel.MetricNameLabel {
				return nil, api.BadParam("by", fmt.Errorf("cannot group by %.64q; specify label names such as country,shop", name))
			}
			if len(by) == maxGroupingLabels {
				return nil, api.BadParam("by", fmt.Errorf("more than %d labels; specify fewer", maxGroupingLabels))
			}
			by = append(by, name)
		}
	}
	return by, nil
}

// String returns the labels as PromQL lists them.
func (g grouping) String() string {
	quoted := make([]string, len(g))
	for i, name := range g {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, ", ")
}

// cacheKey differs from that of every other grouping.
func (g grouping) cacheKey() string {
	if g == nil {
		return ""
	}
	return "by " + g.String()
}

// of returns the labels of the group of a series.
func (g grouping) of(ls labels.Labels) labels.Labels { return ls.MatchLabels(true, g...) }
