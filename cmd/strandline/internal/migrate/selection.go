package migrate

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
)

// Selection has the values of the flags --match, --start and --end, each of which may be empty.
type Selection struct{ Match, Start, End string }

// Parse returns the matchers and the inclusive time range in milliseconds.
func (s Selection) Parse() (match []*labels.Matcher, minT, maxT int64, err error) {
	minT, maxT = math.MinInt64/4, math.MaxInt64/4
	if s.Match != "" {
		if match, err = parser.NewParser(parser.Options{}).ParseMetricSelector(s.Match); err != nil {
			return nil, 0, 0, fmt.Errorf("--match: %w", err)
		}
	}
	if err := setTime(&minT, s.Start); err != nil {
		return nil, 0, 0, fmt.Errorf("--start: %w", err)
	}
	if err := setTime(&maxT, s.End); err != nil {
		return nil, 0, 0, fmt.Errorf("--end: %w", err)
	}
	if maxT < minT {
		return nil, 0, 0, errors.New("--end is before --start: swap them")
	}
	return match, minT, maxT, nil
}

// setTime stores a time in milliseconds, unless text is empty.
func setTime(at *int64, text string) error {
	if text == "" {
		return nil
	}
	t, err := client.ParseTime(text)
	*at = t.UnixMilli()
	return err
}

// remoteOptions returns the options for reading the selection from a server.
func (s Selection) remoteOptions(defaultEnd time.Time) (o remotedata.Options, err error) {
	if s.End == "" {
		s.End = client.FormatTime(defaultEnd)
	}
	o.Match, o.MinT, o.MaxT, err = s.Parse()
	return o, err
}
