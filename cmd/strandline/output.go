package main

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/prometheus/common/model"
)

// point is one row of output.
type point struct{ series, time, value string }

// result is the data of a query's answer.
type result struct {
	Type   string          `json:"resultType"`
	Result json.RawMessage `json:"result"`
}

// series is an element of a vector or a matrix.
type series struct {
	Metric     map[string]string `json:"metric"`
	Value      *sample           `json:"value"`
	Histogram  *sample           `json:"histogram"`
	Values     []sample          `json:"values"`
	Histograms []sample          `json:"histograms"`
}

// sample is a pair of Unix seconds and either a string or a histogram.
type sample struct{ time, value string }

// UnmarshalJSON implements json.Unmarshaler.
func (s *sample) UnmarshalJSON(b []byte) error {
	var pair [2]json.RawMessage
	if err := json.Unmarshal(b, &pair); err != nil {
		return err
	}
	var sec float64
	if err := json.Unmarshal(pair[0], &sec); err != nil {
		return err
	}
	s.time = fromSeconds(sec).UTC().Format("2006-01-02T15:04:05.000Z")
	if json.Unmarshal(pair[1], &s.value) != nil {
		s.value = string(pair[1]) // a histogram, as the server wrote it
	}
	return nil
}

// points returns the rows of an answer, in its order.
func (a *apiResponse) points() ([]point, error) {
	var r result
	if err := json.Unmarshal(a.Data, &r); err != nil {
		return nil, fmt.Errorf("%w: %w", errAnswer, err)
	}
	if r.Type == "scalar" || r.Type == "string" {
		var s sample
		if err := json.Unmarshal(r.Result, &s); err != nil {
			return nil, fmt.Errorf("%w: %w", errAnswer, err)
		}
		return []point{{r.Type, s.time, s.value}}, nil
	}
	list, err := a.series()
	if err != nil {
		return nil, err
	}
	var out []point
	for i := range list {
		name := seriesName(list[i].Metric)
		for _, v := range list[i].samples() {
			out = append(out, point{name, v.time, v.value})
		}
	}
	return out, nil
}

// series returns those of a vector or a matrix.
func (a *apiResponse) series() ([]series, error) {
	var r struct{ Result []series }
	if err := json.Unmarshal(a.Data, &r); err != nil {
		return nil, fmt.Errorf("%w: %w", errAnswer, err)
	}
	return r.Result, nil
}

// samples returns the floats, then the histograms.
func (s *series) samples() []sample {
	all := slices.Concat(s.Values, s.Histograms)
	for _, one := range []*sample{s.Value, s.Histogram} {
		if one != nil {
			all = append(all, *one)
		}
	}
	return all
}

// seriesName formats labels as a PromQL selector. Names with special characters are quoted, so the
// result has no control characters and does not start like a spreadsheet formula.
func seriesName(metric map[string]string) string {
	var pairs []string
	name := metric[model.MetricNameLabel]
	if name != "" && !model.LegacyValidation.IsValidMetricName(name) {
		pairs, name = []string{strconv.Quote(name)}, ""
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

func writeTable(w io.Writer, a *apiResponse) error {
	points, err := a.points()
	if err != nil {
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "SERIES\tTIME\tVALUE")
	for _, p := range points {
		fmt.Fprintf(t, "%s\t%s\t%s\n", p.series, p.time, printable(p.value))
	}
	return t.Flush()
}

func writeCSV(w io.Writer, a *apiResponse) error {
	points, err := a.points()
	if err != nil {
		return err
	}
	c := csv.NewWriter(w)
	rows := [][]string{{"series", "time", "value"}}
	for _, p := range points {
		rows = append(rows, []string{p.series, p.time, csvValue(p.value)})
	}
	return c.WriteAll(rows)
}

// csvValue prefixes text that a spreadsheet would evaluate as a formula with an apostrophe.
func csvValue(s string) string {
	if _, err := strconv.ParseFloat(s, 64); err != nil && strings.IndexAny(strings.TrimSpace(s), "=+-@") == 0 {
		return "'" + s
	}
	return s
}

func writeJSON(w io.Writer, a *apiResponse) error {
	_, err := fmt.Fprintf(w, "%s\n", a.Data)
	return err
}
