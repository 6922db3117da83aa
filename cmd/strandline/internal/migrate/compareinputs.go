package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// inputCheck is the result of comparing the series that one selector matches.
type inputCheck struct {
	shared  int          // series that both servers have
	missing []difference // at most one
	err     error        // a server rejected the query
}

// compareInputs returns the selectors of an expression for which this server lacks series. Equal results prove
// little without it, because an alert that does not fire has the same result on an empty server.
func (c *comparer) compareInputs(ctx context.Context, expr string) (diffs []difference) {
	parsed, err := c.parser.ParseExpr(expr)
	if err != nil {
		return nil // The servers have a feature that --promql-features lacks.
	}
	var selectors []string
	for _, matchers := range parser.ExtractSelectors(parsed) {
		var texts []string
		for _, m := range matchers {
			texts = append(texts, m.String())
		}
		selectors = append(selectors, "{"+strings.Join(texts, ",")+"}")
	}
	slices.Sort(selectors)
	for _, selector := range slices.Compact(selectors) {
		check, ok := c.inputs[selector]
		if !ok {
			check = c.checkInput(ctx, selector)
			c.inputs[selector] = check
		}
		diffs = append(diffs, check.missing...)
	}
	return diffs
}

// checkInput accepts additional series on this server, such as its own metrics, because they have not changed the result.
func (c *comparer) checkInput(ctx context.Context, selector string) (check inputCheck) {
	expr := fmt.Sprintf("last_over_time(%s[%s])", selector, cmp.Or(c.Times.Range, "5m"))
	got, gotErr := c.Tested.Instant(ctx, expr, c.end)
	want, wantErr := c.Reference.Instant(ctx, expr, c.end)
	if err := errors.Join(gotErr, wantErr); err != nil {
		return inputCheck{err: err}
	}
	here := byName(got, c.IgnoreLabels)
	d := difference{Kind: kindInput, Selector: selector, Of: len(want)}
	for _, name := range slices.Sorted(maps.Keys(byName(want, c.IgnoreLabels))) {
		if here[name] != nil {
			check.shared++
			continue
		}
		d.Series = cmp.Or(d.Series, name)
		d.Points++
	}
	if d.Points > 0 {
		check.missing = []difference{d}
	}
	return check
}

// summarizeInputs prints the inputs that could not be checked, and returns an error if the servers share no input series.
func (c *comparer) summarizeInputs(errOut io.Writer) error {
	shared := 0
	for _, selector := range slices.Sorted(maps.Keys(c.inputs)) {
		check := c.inputs[selector]
		shared += check.shared
		if check.err != nil {
			fmt.Fprintf(errOut, "note: the series of %s were not compared: %v\n", selector, check.err)
		}
	}
	if shared == 0 {
		return fmt.Errorf("%w: no expression read a series that both servers have; check --time, --range and the credentials, or use --samples", errNothingCompared)
	}
	return nil
}

// checkExternalLabels returns an error if this server has targets with the other server's external labels at the end of
// the comparison, and without them now. Ignoring these labels would hide that. A label in --ignore-label is not checked.
func (c *comparer) checkExternalLabels(ctx context.Context, external map[string]string, errOut io.Writer) error {
	var names, labeled, unlabeled []string
	for _, name := range slices.Sorted(maps.Keys(external)) {
		if slices.Contains(c.IgnoreLabels, name) || external[name] == "" {
			continue
		}
		names = append(names, strconv.Quote(name))
		labeled = append(labeled, fmt.Sprintf("last_over_time(up{%q=%q}[1h] @ %s)", name, external[name], client.FormatTime(c.end)))
		unlabeled = append(unlabeled, fmt.Sprintf(`%q=""`, name))
	}
	if len(names) == 0 {
		return nil
	}
	list := strings.Join(names, ", ")
	fmt.Fprintln(errOut, "note: ignoring the external labels of the other server:", list)
	withLabels := "(" + strings.Join(labeled, " or ") + ")"
	both := fmt.Sprintf("%s and ignoring (%s) last_over_time(up{%s}[1h])", withLabels, list, strings.Join(unlabeled, ","))
	stored, storedErr := c.Tested.Instant(ctx, withLabels, time.Now())
	split, splitErr := c.Tested.Instant(ctx, both, time.Now())
	if len(split) > 0 {
		// The servers agree about a target that the other one also stores in both forms. After an error, none is known.
		original, _ := c.Reference.Instant(ctx, both, time.Now())
		known := byName(original, nil)
		split = slices.DeleteFunc(split, func(s client.Series) bool { return known[client.SeriesName(s.Metric)] != nil })
	}
	switch err := cmp.Or(storedErr, splitErr); {
	case err != nil:
		fmt.Fprintln(errOut, "note: cannot check whether the external labels split series:", err)
	case len(split) > 0:
		return fmt.Errorf("series are split by external labels: this server has %s both with and without %s, so sums count it twice; "+
			"see `strandline manual errors`, or pass --ignore-label if they are different targets", client.SeriesName(split[0].Metric), list)
	case len(stored) > 0:
		fmt.Fprintln(errOut, "note: this server stores these labels, but its own scrapes do not add them; "+
			"read `strandline manual migration` before it takes over the scraping")
	}
	return nil
}
