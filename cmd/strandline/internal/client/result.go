package client

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
)

// Result is the data of a response to a query.
type Result struct {
	Type   string          `json:"resultType"`
	Result json.RawMessage `json:"result"`
}

// Series is an element of a vector or a matrix.
type Series struct {
	Metric     map[string]string `json:"metric"`
	Value      *Sample           `json:"value"`
	Histogram  *Sample           `json:"histogram"`
	Values     []Sample          `json:"values"`
	Histograms []Sample          `json:"histograms"`
}

// Sample is a pair of Unix seconds and either a string or a histogram.
type Sample struct{ Time, Value string }

// UnmarshalJSON implements json.Unmarshaler.
func (s *Sample) UnmarshalJSON(b []byte) error {
	var pair [2]json.RawMessage
	if err := json.Unmarshal(b, &pair); err != nil {
		return err
	}
	var sec float64
	if err := json.Unmarshal(pair[0], &sec); err != nil {
		return err
	}
	s.Time = fromSeconds(sec).UTC().Format("2006-01-02T15:04:05.000Z")
	if json.Unmarshal(pair[1], &s.Value) != nil {
		s.Value = string(pair[1]) // a histogram, as the server wrote it
	}
	return nil
}

// Series decodes a vector or a matrix.
func (r *Response) Series() ([]Series, error) {
	var data struct{ Result []Series }
	if err := json.Unmarshal(r.Data, &data); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFailed, err)
	}
	return data.Result, nil
}

// Samples returns the floats, then the histograms.
func (s *Series) Samples() []Sample {
	all := slices.Concat(s.Values, s.Histograms)
	for _, one := range []*Sample{s.Value, s.Histogram} {
		if one != nil {
			all = append(all, *one)
		}
	}
	return all
}

// SeriesName formats labels as a PromQL selector. Names with special characters are quoted, so the
// result has no control characters and does not start like a spreadsheet formula.
func SeriesName(metric map[string]string) string {
	var pairs []string
	name := metric[model.MetricNameLabel]
	if name != "" && !model.LegacyValidation.IsValidMetricName(name) {
		pairs = []string{strconv.Quote(name)}
		name = ""
	}
	for _, k := range slices.Sorted(maps.Keys(metric)) {
		switch {
		case k == model.MetricNameLabel:
		case model.LegacyValidation.IsValidLabelName(k):
			pairs = append(pairs, fmt.Sprintf("%s=%q", k, metric[k]))
		default:
			pairs = append(pairs, fmt.Sprintf("%q=%q", k, metric[k]))
		}
	}
	if len(pairs) > 0 || name == "" {
		name += "{" + strings.Join(pairs, ", ") + "}"
	}
	return name
}
