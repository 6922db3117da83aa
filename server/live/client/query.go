package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/live/frame"
)

// reloadedStep is one step of a query result.
type reloadedStep struct {
	Update
	digest digest
}

// query evaluates steps with the HTTP API of the most recently connected server. A single step uses an
// instant query. The error is an *Error if the query itself failed.
func (c *Client) query(ctx context.Context, expr string, r stepRange) ([]reloadedStep, error) {
	c.mu.Lock()
	t := c.mu.target
	c.mu.Unlock()
	format := func(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339Nano) }
	path := "query"
	form := url.Values{"query": {expr}, "time": {format(r.from)}}
	if r.from < r.to {
		path = "query_range"
		form = url.Values{"query": {expr}, "start": {format(r.from)}, "end": {format(r.to)}, "step": {fmt.Sprintf("%dms", r.step)}}
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.api.JoinPath(path).String(), strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	req.Header = t.header.Clone()
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	switch code := res.StatusCode; {
	case code >= 500 || code == http.StatusRequestTimeout || code == http.StatusTooManyRequests:
		return nil, fmt.Errorf("%s returned %s", req.URL.Path, res.Status)
	case code != http.StatusOK && code != http.StatusUnprocessableEntity:
		return nil, fmt.Errorf("%w: %s returned %s", errReloadRejected, req.URL.Path, res.Status)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxFrame)) // a truncated body fails to parse
	if err != nil {
		return nil, err
	}
	return parseSteps(body, r)
}

// queryResponse is the response to an instant or range query.
type queryResponse struct {
	ErrorType, Error string
	Warnings, Infos  []string
	Data             struct {
		ResultType string
		Result     json.RawMessage
	}
}

// point is a timestamp and a value.
type point [2]json.RawMessage

// resultSeries is an element of a vector or a matrix.
type resultSeries struct {
	Metric             map[string]string
	Value, Histogram   point
	Values, Histograms []point
}

func (r *queryResponse) series() (all []resultSeries, err error) {
	switch {
	case r.ErrorType != "":
		err = &Error{r.ErrorType, r.Error}
	case r.Data.ResultType == "scalar":
		all = []resultSeries{{Metric: map[string]string{}}}
		err = json.Unmarshal(r.Data.Result, &all[0].Value)
	default:
		err = json.Unmarshal(r.Data.Result, &all)
	}
	return all, err
}

// parseSteps converts a query response to all steps of r, including the empty ones.
func parseSteps(body []byte, r stepRange) ([]reloadedStep, error) {
	var res queryResponse
	if err := json.Unmarshal(body, &res); err != nil {
		return nil, err
	}
	all, err := res.series()
	if err != nil {
		return nil, err
	}
	var steps []reloadedStep
	for t := r.from; t <= r.to; t += r.step {
		u := Update{Time: time.UnixMilli(t), Samples: []Sample{}, Warnings: slices.Clone(res.Warnings), Infos: slices.Clone(res.Infos)}
		steps = append(steps, reloadedStep{u, emptyStep})
	}
	for _, x := range all {
		s := seriesOf(x.Metric)
		for _, p := range slices.Concat(x.Values, x.Histograms, []point{x.Value, x.Histogram}) {
			if p[0] == nil {
				continue
			}
			var t frame.Time
			if err := t.UnmarshalJSON(p[0]); err != nil {
				return nil, err
			}
			if int64(t) < r.from || int64(t) > r.to {
				return nil, fmt.Errorf("the query result has the timestamp %s, which is outside the requested range", p[0])
			}
			step := &steps[(int64(t)-r.from)/r.step]
			step.Samples = append(step.Samples, sampleOf(s.labels, p[1]))
			step.digest.add(s, p[1])
		}
	}
	return steps, nil
}
