package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/server/api"
)

// queryFlags are the flags of the query command.
type queryFlags struct {
	apiClient
	format, at, over, step string
	trace                  bool
	stderr                 io.Writer // for warnings and the trace
}

func newQuery() *cobra.Command {
	var f queryFlags
	cmd := &cobra.Command{
		Use:   "query EXPR",
		Short: "Run a PromQL query on a server",
		Example: `  strandline query 'sum(up)'
  strandline query 'rate(process_cpu_seconds_total[5m])' --range 1h --step 1m --format csv-labels`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.stderr = cmd.ErrOrStderr()
			return runQuery(cmd.Context(), &f, args[0], cmd.OutOrStdout())
		},
	}
	fl := cmd.Flags()
	serverFlag(fl, &f.server, "http://127.0.0.1:9595", "URL of the server; may contain user:password@")
	fl.StringVar(&f.token, "token-file", "", "file that contains a bearer token")
	formatFlag(fl, &f.format, "table", "output format: table, json (the data field of the response), csv (one column for the series) or csv-labels (one column per label, for spreadsheets)")
	fl.StringVar(&f.at, "time", "", "evaluation time or end of the range, as RFC 3339 or Unix seconds (default: now)")
	fl.StringVar(&f.over, "range", "", "run a range query over this duration, such as 1h, ending at --time")
	fl.StringVar(&f.step, "step", "15s", "resolution step of a range query")
	fl.BoolVar(&f.trace, "trace", false, "print the query's execution trace and timings to standard error after the result")
	return cmd
}

func runQuery(ctx context.Context, f *queryFlags, expr string, w io.Writer) error {
	write, ok := map[string]func(io.Writer, *apiResponse) error{"table": writeTable, "json": writeJSON, "csv": writeCSV}[f.format]
	if !ok && f.format != "csv-labels" {
		return fmt.Errorf("%w, got %q", errFormat, f.format)
	}
	path, form, err := f.form(expr, time.Now())
	if err != nil {
		return err
	}
	if f.format == "csv-labels" {
		return f.copyCSV(ctx, path, form, w)
	}
	a, err := f.postForm(ctx, path, form)
	if err != nil {
		if a != nil && a.Trace != nil {
			return errors.Join(err, writeTrace(f.stderr, a.Trace))
		}
		return err
	}
	for _, text := range append(a.Warnings, a.Infos...) {
		fmt.Fprintln(f.stderr, "note:", text)
	}
	if err := write(w, a); err != nil || !f.trace {
		return err
	}
	return writeTrace(f.stderr, a.Trace)
}

// copyCSV requests a query result as CSV and copies it to w.
func (f *queryFlags) copyCSV(ctx context.Context, path string, form url.Values, w io.Writer) error {
	if f.trace {
		return errors.New("--trace cannot be used with --format csv-labels")
	}
	form.Set("format", "csv")
	res, err := f.send(ctx, http.MethodPost, path, formContentType, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK || !strings.HasPrefix(res.Header.Get("Content-Type"), "text/csv") {
		_, err := decodeResponse(res)
		return cmp.Or(err, errors.New("the server does not support --format csv-labels: upgrade it, or use --format csv"))
	}
	for _, quoted := range res.Header.Values(api.HeaderWarning) {
		text, _ := strconv.Unquote(quoted) // If a proxy has changed it, the header is printed as it is.
		fmt.Fprintln(f.stderr, "note:", cmp.Or(text, quoted))
	}
	_, err = io.Copy(w, res.Body)
	return err
}

// form returns the path and the parameters of the request.
func (f *queryFlags) form(expr string, now time.Time) (string, url.Values, error) {
	end := now
	if f.at != "" {
		var err error
		if end, err = parseTime(f.at); err != nil {
			return "", nil, fmt.Errorf("--time: %w", err)
		}
	}
	form := url.Values{"query": {expr}}
	if f.trace {
		form.Set("trace", "1")
	}
	if f.over == "" {
		form.Set("time", unix(end))
		return "/api/v1/query", form, nil
	}
	over, err := model.ParseDuration(f.over)
	if err != nil {
		return "", nil, fmt.Errorf("--range: %w", err)
	}
	step, err := model.ParseDuration(f.step)
	if err != nil {
		return "", nil, fmt.Errorf("--step: %w", err)
	}
	form.Set("start", unix(end.Add(-time.Duration(over))))
	form.Set("end", unix(end))
	form.Set("step", strconv.FormatFloat(time.Duration(step).Seconds(), 'f', -1, 64))
	return "/api/v1/query_range", form, nil
}

func parseTime(s string) (time.Time, error) {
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

func unix(t time.Time) string {
	return strconv.FormatFloat(float64(t.UnixMilli())/1000, 'f', 3, 64)
}
