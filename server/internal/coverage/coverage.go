package coverage

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
)

const (
	// maxSelectors limits the work for one expression, which is three queries per selector.
	maxSelectors = 50
	// periodsPerWindow is the number of periods that are checked for samples. A period is a whole number of
	// hours, so that rollups can be used, and so that a long scrape interval does not count as a gap.
	periodsPerWindow = 168

	minute = 60 // seconds
	hour   = 60 * minute
)

// Report describes the data that an expression has in a window.
type Report struct {
	WindowSeconds int64 `json:"window_seconds"`
	// HistorySeconds is the shortest history of the selectors that match series, or 0 if none does. It is the
	// whole window if the expression has no selectors.
	HistorySeconds int64      `json:"history_seconds"`
	Selectors      []Selector `json:"selectors"`
}

// Selector describes the data of one selector.
type Selector struct {
	Selector string `json:"selector"`
	// HistorySeconds is the time from First to Last, without the periods that have no samples. It is 0 if the
	// selector matches no series in the window.
	HistorySeconds int64 `json:"history_seconds"`
	// First and Last enclose the samples in the window, in Unix seconds, and are accurate to a minute.
	First int64 `json:"first,omitempty"`
	Last  int64 `json:"last,omitempty"`
}

// Unmatched returns the selectors that match no series in the window.
func (r Report) Unmatched() (list []string) {
	for _, s := range r.Selectors {
		if s.HistorySeconds == 0 {
			list = append(list, s.Selector)
		}
	}
	return list
}

// Measure reports the data that the selectors of expr have in the window before end. The window must be positive.
// An offset or an @ modifier moves the window of its selector. A failure is a *query.Error.
func Measure(ctx context.Context, q *query.Engine, expr parser.Expr, end time.Time, window time.Duration, o query.QueryOptions) (Report, error) {
	selectors, err := selectorsOf(expr, end)
	if err != nil {
		return Report{}, err
	}
	report := Report{WindowSeconds: int64(window / time.Second), Selectors: []Selector{}}
	if len(selectors) == 0 {
		report.HistorySeconds = report.WindowSeconds
	}
	for _, s := range selectors {
		to := s.end.Add(time.Second - 1).Unix() // rounded up, to include the newest sample
		measured, err := probe{q: q, options: o, selector: s.bare}.measure(ctx, to-report.WindowSeconds, to)
		if err != nil {
			return Report{}, err
		}
		measured.Selector = s.text
		report.Selectors = append(report.Selectors, measured)
		if measured.HistorySeconds > 0 && (report.HistorySeconds == 0 || measured.HistorySeconds < report.HistorySeconds) {
			report.HistorySeconds = measured.HistorySeconds
		}
	}
	return report, nil
}

// shiftedSelector is a selector with the modifiers that apply to it, including those of the enclosing subqueries.
type shiftedSelector struct {
	text string    // with the modifiers
	bare string    // without them
	end  time.Time // of its window
}

// shift applies the modifiers of a selector and of the subqueries in its path to the end of the window.
func shift(original *parser.VectorSelector, path []parser.Node, end time.Time) shiftedSelector {
	v := &parser.VectorSelector{Name: original.Name, LabelMatchers: original.LabelMatchers}
	bare := v.String()
	v.OriginalOffset = original.OriginalOffset
	v.Timestamp, v.StartOrEnd = original.Timestamp, original.StartOrEnd
	for _, parent := range slices.Backward(path) {
		if v.Timestamp != nil || v.StartOrEnd != 0 { // The innermost @ overrides all modifiers outside it.
			break
		}
		if subquery, ok := parent.(*parser.SubqueryExpr); ok {
			v.OriginalOffset += subquery.OriginalOffset
			v.Timestamp, v.StartOrEnd = subquery.Timestamp, subquery.StartOrEnd
		}
	}
	if v.Timestamp != nil { // In a rule, start() and end() are the evaluation time.
		end = time.UnixMilli(*v.Timestamp)
	}
	return shiftedSelector{text: v.String(), bare: bare, end: end.Add(-v.OriginalOffset)}
}

// selectorsOf returns the distinct selectors of an expression in their order.
func selectorsOf(expr parser.Expr, end time.Time) (list []shiftedSelector, _ error) {
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		original, ok := node.(*parser.VectorSelector)
		if !ok || len(list) > maxSelectors {
			return nil
		}
		s := shift(original, path, end)
		if !slices.ContainsFunc(list, func(other shiftedSelector) bool { return other.text == s.text }) {
			list = append(list, s)
		}
		return nil
	})
	if len(list) > maxSelectors {
		return nil, &query.Error{Kind: query.BadData, Err: fmt.Errorf("cannot check the history of an expression with more than %d distinct selectors", maxSelectors)}
	}
	return list, nil
}

// probe finds the samples of one selector. All times and durations are in seconds.
type probe struct {
	q        *query.Engine
	options  query.QueryOptions
	selector string
}

// measure counts the periods that have samples, and then shortens the first and the last of them to their samples.
func (p probe) measure(ctx context.Context, start, end int64) (Selector, error) {
	period := max(1, ceilDiv(end-start, periodsPerWindow*hour)) * hour
	periods, err := p.withSamples(ctx, start/period*period, ceilDiv(end, period)*period, period)
	if err != nil || len(periods) == 0 {
		return Selector{}, err
	}
	from, to := periods[0]-period, periods[len(periods)-1]
	oldest, err := p.withSamples(ctx, from, from+period, minute)
	if err != nil {
		return Selector{}, err
	}
	newest, err := p.withSamples(ctx, to-period, to, minute)
	if err != nil {
		return Selector{}, err
	}
	// Downsampled data can have no samples at this resolution. Its whole period counts then.
	s := Selector{First: max(from, start), Last: min(to, end)}
	if len(oldest) > 0 {
		s.First = max(s.First, oldest[0]-minute)
	}
	if len(newest) > 0 {
		s.Last = min(s.Last, newest[len(newest)-1])
	}
	gaps := to - from - int64(len(periods))*period
	s.HistorySeconds = s.Last - s.First - gaps
	if s.HistorySeconds <= 0 { // The samples are just outside the window.
		return Selector{}, nil
	}
	return s, nil
}

// withSamples divides the time after from until to into steps, and returns the end of each step that has a sample.
func (p probe) withSamples(ctx context.Context, from, to, step int64) (ends []int64, _ error) {
	expr := fmt.Sprintf("group(last_over_time(%s[%ds]))", p.selector, step)
	result, err := p.q.Range(ctx, expr, time.Unix(from+step, 0), time.Unix(to, 0), time.Duration(step)*time.Second, p.options)
	if err != nil {
		return nil, err
	}
	defer result.Close()
	matrix, _ := result.Value.(promql.Matrix) // A range query has no other type of result.
	for _, series := range matrix {
		for _, point := range series.Floats {
			ends = append(ends, point.T/1000)
		}
	}
	return ends, nil
}

func ceilDiv(a, b int64) int64 { return (a + b - 1) / b }
