package main

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// point is one row of output.
type point struct{ series, time, value string }

// pointsOf returns the rows of a query result, in its order.
func pointsOf(a *client.Response) ([]point, error) {
	var r client.Result
	if err := json.Unmarshal(a.Data, &r); err != nil {
		return nil, fmt.Errorf("%w: %w", client.ErrFailed, err)
	}
	if r.Type == "scalar" || r.Type == "string" {
		var s client.Sample
		if err := json.Unmarshal(r.Result, &s); err != nil {
			return nil, fmt.Errorf("%w: %w", client.ErrFailed, err)
		}
		return []point{{r.Type, s.Time, s.Value}}, nil
	}
	list, err := a.Series()
	if err != nil {
		return nil, err
	}
	var out []point
	for i := range list {
		name := client.SeriesName(list[i].Metric)
		for _, v := range list[i].Samples() {
			out = append(out, point{name, v.Time, v.Value})
		}
	}
	return out, nil
}

func writeTable(w io.Writer, a *client.Response) error {
	points, err := pointsOf(a)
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

func writeCSV(w io.Writer, a *client.Response) error {
	points, err := pointsOf(a)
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

func writeJSON(w io.Writer, a *client.Response) error {
	_, err := fmt.Fprintf(w, "%s\n", a.Data)
	return err
}
