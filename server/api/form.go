package api

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing"
)

// maxPoints is Prometheus' bound on the points of a series in a range query.
const maxPoints = 11000

// form adds the parameters of the Prometheus API to Params.
type form struct {
	Params
	rc *fasthttp.RequestCtx
}

func newForm(p Params) *form { return &form{p, p.Request} }

func (f *form) header(name string) string { return string(f.rc.Request.Header.Peek(name)) }

// span returns start and end, open where they are not given.
func (f *form) span() (start, end time.Time, err error) {
	if start, err = f.Time("start", routing.MinTime()); err != nil {
		return start, end, err
	}
	end, err = f.Time("end", routing.MaxTime())
	return start, end, err
}

// matchers returns the selectors in match[]. Each must name something.
func (f *form) matchers(p parser.Parser) ([][]*labels.Matcher, error) {
	sets, err := p.ParseMetricSelectors(f.All("match[]"))
	if err != nil {
		return nil, err
	}
	for _, set := range sets {
		if !selective(set) {
			return nil, errors.New("match[] must contain at least one non-empty matcher")
		}
	}
	return sets, nil
}

func selective(set []*labels.Matcher) bool {
	for _, m := range set {
		if m != nil && !m.Matches("") {
			return true
		}
	}
	return false
}

// parseDuration reads seconds or a duration such as 5m.
func parseDuration(s string) (time.Duration, error) {
	if v, err := strconv.ParseFloat(s, 64); err == nil {
		ns := v * float64(time.Second)
		// The bounds are floats: 2^63 itself does not fit, and NaN compares with nothing.
		if !(ns < float64(math.MaxInt64) && ns >= float64(math.MinInt64)) {
			return 0, fmt.Errorf("cannot parse %q to a valid duration. It overflows int64", s)
		}
		return time.Duration(ns), nil
	}
	if d, err := prommodel.ParseDuration(s); err == nil {
		return time.Duration(d), nil
	}
	return 0, fmt.Errorf("cannot parse %q to a valid duration", s)
}
