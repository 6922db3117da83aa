package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/query"
)

// compareDelay is how long before the current time a comparison ends by default, so that both servers have the samples.
const compareDelay = 2 * time.Minute

// errNothingCompared means that a comparison has found no data that both servers have.
var errNothingCompared = errors.New("nothing was compared")

// CompareOptions are the arguments and flags of the compare command.
type CompareOptions struct {
	Tested, Reference *client.Client
	JSON              bool // print the result as JSON
	IgnoreLabels      []string
	Tolerance         float64 // relative

	// These fields are for CompareQueries.
	Files    []string // rule files and dashboards
	Times    client.QueryTimes
	Features []string // of PromQL

	// These fields are for CompareSamples.
	Selection         Selection
	IgnoreExtraSeries bool
}

// comparer is the state of one comparison.
type comparer struct {
	CompareOptions
	console Console
	parser  parser.Parser
	end     time.Time
	inputs  map[string]inputCheck // by selector
}

// compared is the result for all expressions.
type compared struct {
	Queries  int          `json:"queries"`
	Empty    int          `json:"empty"`  // neither server has anything
	Failed   int          `json:"failed"` // both servers rejected the query
	Differ   []comparison `json:"differ"`
	Rejected []comparison `json:"rejected,omitempty"` // the queries counted in Failed
}

// comparison is an expression for which the servers differ.
type comparison struct {
	Where       string       `json:"where"`
	Query       string       `json:"query"`
	Differences []difference `json:"differences"`
}

// CompareQueries runs the same queries on two servers and prints the differences. It fails if there are any.
func CompareQueries(ctx context.Context, console Console, o CompareOptions) error {
	c := &comparer{CompareOptions: o, console: console}
	out, errOut := console.Out, console.Err
	if err := c.prepare(time.Now()); err != nil {
		return err
	}
	list, notes, fileErr := c.gather(ctx, o.Files)
	for _, n := range notes {
		fmt.Fprintln(errOut, "note:", n)
	}
	if len(list) == 0 {
		return cmp.Or(fileErr, errors.New("no queries to compare: specify rule files or dashboards, or use --samples"))
	}
	external := c.externalLabels(ctx)
	splitErr := c.checkExternalLabels(ctx, external, errOut)
	c.IgnoreLabels = slices.AppendSeq(slices.Clone(c.IgnoreLabels), maps.Keys(external))
	c.inputs = map[string]inputCheck{}
	result := &compared{Differ: []comparison{}}
	for _, q := range list {
		if err := c.compare(ctx, q, result); err != nil {
			return err
		}
	}
	errs := []error{c.write(out, result, func() error { return writeCompared(out, result) }), fileErr, splitErr}
	if len(result.Differ) > 0 {
		errs = append(errs, fmt.Errorf("the results differ for %d of %d expressions", len(result.Differ), result.Queries))
	}
	if result.Failed > 0 {
		errs = append(errs, fmt.Errorf("%d of %d expressions were not compared because both servers rejected them", result.Failed, result.Queries))
	}
	if err := c.summarizeInputs(errOut); len(result.Differ)+result.Failed == 0 {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// write prints a result as JSON, or calls table.
func (c *comparer) write(out io.Writer, result any, table func() error) error {
	if !c.JSON {
		return table()
	}
	e := json.NewEncoder(out)
	e.SetIndent("", "  ")
	return e.Encode(result)
}

// prepare creates the parser and determines the time range.
func (c *comparer) prepare(now time.Time) error {
	o := &query.Options{}
	if err := o.Enable(c.Features...); err != nil {
		return err
	}
	c.parser = query.NewParser(o)
	c.end = now.Add(-compareDelay)
	if c.Times.End != "" {
		var err error
		if c.end, err = client.ParseTime(c.Times.End); err != nil {
			return fmt.Errorf("--time: %w", err)
		}
	}
	step, err := model.ParseDuration(c.Times.Step)
	if err != nil || step == 0 {
		return fmt.Errorf("--step: expected a duration such as 1m, got %q", c.Times.Step)
	}
	ms := time.Duration(step).Milliseconds()
	c.end = time.UnixMilli(c.end.UnixMilli() / ms * ms) // VictoriaMetrics rounds it too.
	c.Times.End = client.FormatTime(c.end)
	_, _, err = c.Times.Form("", now)
	return err
}

// compare evaluates one expression on both servers.
func (c *comparer) compare(ctx context.Context, q expression, result *compared) error {
	path, form, err := c.Times.Form(q.expr, c.end)
	if err != nil {
		return err
	}
	var got, want *client.Response
	var gotErr, wantErr error
	var both errgroup.Group
	both.Go(func() error { got, gotErr = queryWithoutStarts(ctx, c.Tested, path, form); return nil })
	both.Go(func() error { want, wantErr = queryWithoutStarts(ctx, c.Reference, path, form); return nil })
	_ = both.Wait() // the errors are compared
	if err := ctx.Err(); err != nil {
		return err
	}
	if got == nil || want == nil { // A server is unreachable, or lacks the API.
		return errors.Join(gotErr, wantErr)
	}
	result.Queries++
	var diffs []difference
	switch {
	case gotErr != nil && wantErr != nil:
		result.Failed++
		result.Rejected = append(result.Rejected, comparison{q.where, q.expr, []difference{{Kind: kindError, Got: errText(gotErr), Want: errText(wantErr)}}})
	case gotErr != nil || wantErr != nil:
		diffs = []difference{{Kind: kindError, Got: errText(gotErr), Want: errText(wantErr)}}
	default:
		a, err1 := got.Series()
		b, err2 := want.Series()
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		tolerance := c.Tolerance
		if sums(c.parser, q.expr) {
			tolerance = max(tolerance, lastBits)
		}
		diffs = compareSeries(a, b, c.IgnoreLabels, tolerance)
		if len(diffs) == 0 {
			diffs = c.compareInputs(ctx, q.expr)
		}
		if len(a)+len(b)+len(diffs) == 0 {
			result.Empty++
		}
	}
	if len(diffs) > 0 {
		result.Differ = append(result.Differ, comparison{q.where, q.expr, diffs})
	}
	return nil
}

// queryWithoutStarts requests the result of a default Prometheus, which ignores start timestamps. Both servers get the
// request, so that the comparison depends neither on their settings nor on which of them has stored start timestamps.
func queryWithoutStarts(ctx context.Context, server *client.Client, path string, form url.Values) (*client.Response, error) {
	header := http.Header{"X-Prometheus-Use-Start-Timestamps": {"false"}}
	return server.Call(ctx, client.Request{Method: http.MethodPost, Path: path, Form: form, Header: header, Wait: client.Unlimited, Repeatable: true})
}

func errText(err error) string {
	if err == nil {
		return "no error"
	}
	return err.Error()
}
