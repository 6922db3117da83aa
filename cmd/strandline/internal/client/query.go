package client

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/common/model"
)

// QueryTimes are the values of the flags --time, --range and --step. Without a range, they select an instant query.
type QueryTimes struct{ End, Range, Step string }

// Form returns the path and the parameters of a query.
func (t QueryTimes) Form(expr string, now time.Time) (string, url.Values, error) {
	end := now
	if t.End != "" {
		var err error
		if end, err = ParseTime(t.End); err != nil {
			return "", nil, fmt.Errorf("--time: %w", err)
		}
	}
	form := url.Values{"query": {expr}}
	if t.Range == "" {
		form.Set("time", FormatTime(end))
		return "/api/v1/query", form, nil
	}
	over, err := model.ParseDuration(t.Range)
	if err != nil {
		return "", nil, fmt.Errorf("--range: %w", err)
	}
	step, err := model.ParseDuration(t.Step)
	if err != nil {
		return "", nil, fmt.Errorf("--step: %w", err)
	}
	form.Set("start", FormatTime(end.Add(-time.Duration(over))))
	form.Set("end", FormatTime(end))
	form.Set("step", strconv.FormatFloat(time.Duration(step).Seconds(), 'f', -1, 64))
	return "/api/v1/query_range", form, nil
}

// Instant evaluates an expression that returns an instant vector.
func (c *Client) Instant(ctx context.Context, expr string, at time.Time) ([]Series, error) {
	response, err := c.Query(ctx, "/api/v1/query", url.Values{"query": {expr}, "time": {FormatTime(at)}})
	if err != nil {
		return nil, err
	}
	return response.Series()
}

// ParseTime parses RFC 3339 or Unix seconds.
func ParseTime(s string) (time.Time, error) {
	if sec, err := strconv.ParseFloat(s, 64); err == nil {
		if math.IsNaN(sec) || math.Abs(sec) >= math.MaxInt64/1000 {
			return time.Time{}, fmt.Errorf("%s is out of range for a time in Unix seconds", s)
		}
		return fromSeconds(sec), nil
	}
	return time.Parse(time.RFC3339Nano, s)
}

// fromSeconds rounds to milliseconds, because most decimal fractions are inexact as floats.
func fromSeconds(sec float64) time.Time { return time.UnixMilli(int64(math.Round(sec * 1000))) }

// FormatTime returns a time as a parameter of the API, in Unix seconds.
func FormatTime(t time.Time) string {
	return strconv.FormatFloat(float64(t.UnixMilli())/1000, 'f', 3, 64)
}
