package main

import (
	"cmp"
	"context"
	"encoding/json"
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

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/server/tracing"
)

// queryFlags are the flags of the query command.
type queryFlags struct {
	server, token, format, at, over, step string
	headers                               headerFlag
	trace                                 bool
	stderr                                io.Writer // for warnings and the trace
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
	write, ok := map[string]func(io.Writer, *answer) error{"table": writeTable, "json": writeJSON, "csv": writeCSV}[f.format]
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
	a, err := f.ask(ctx, path, form)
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
	req, err := f.newPost(ctx, path, form)
	if err != nil {
		return err
	}
	res, err := f.send(req)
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

// answer is the envelope of the HTTP API.
type answer struct {
	Status    string          `json:"status"`
	ErrorType string          `json:"errorType"`
	Error     string          `json:"error"`
	Warnings  []string        `json:"warnings"`
	Infos     []string        `json:"infos"`
	Data      json.RawMessage `json:"data"`
	Trace     *query.Trace    `json:"trace"`
}

func (f *queryFlags) ask(ctx context.Context, path string, form url.Values) (*answer, error) {
	req, err := f.newPost(ctx, path, form)
	if err != nil {
		return nil, err
	}
	return f.do(req)
}

func (f *queryFlags) newPost(ctx context.Context, path string, form url.Values) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(f.server, "/")+path, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return req, nil
}

// get asks an endpoint that takes no POST, and reads the data of the answer.
func (f *queryFlags) get(ctx context.Context, path string, form url.Values, data any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(f.server, "/")+path+"?"+form.Encode(), nil)
	if err != nil {
		return err
	}
	a, err := f.do(req)
	if err != nil {
		return err
	}
	return json.Unmarshal(a.Data, data)
}

func (f *queryFlags) do(req *http.Request) (*answer, error) {
	res, err := f.send(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	return decodeResponse(res)
}

// send sends a request with the credentials. The caller must close the body of the response.
func (f *queryFlags) send(req *http.Request) (*http.Response, error) {
	if err := f.headers.apply(req, f.token); err != nil {
		return nil, err
	}
	return http.DefaultClient.Do(req)
}

// decodeResponse decodes the JSON envelope, and returns an error unless it reports success.
func decodeResponse(res *http.Response) (*answer, error) {
	if res.StatusCode == http.StatusNoContent {
		return &answer{Status: "success"}, nil
	}
	var a answer
	if err := json.NewDecoder(res.Body).Decode(&a); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errAnswer, res.Status, err)
	}
	if id := res.Header.Get(tracing.HeaderRequest); id != "" && res.StatusCode >= 500 { // by which it is found in the log
		a.Error += " (request " + id + ")"
	}
	if reason, ok := strings.CutPrefix(a.Error, cluster.ErrRefused.Error()+": "); ok { // API clients may match this prefix
		return &a, fmt.Errorf("%w: %s: rejected: %s", errAnswer, res.Status, reason)
	}
	if a.Status != "success" {
		return &a, fmt.Errorf("%w: %s: %s: %s", errAnswer, res.Status, a.ErrorType, a.Error)
	}
	return &a, nil
}

// bearer adds the token in the file, if there is one, to the request.
func bearer(req *http.Request, file string) error {
	if file == "" {
		return nil
	}
	token, err := textfile.Secret(file)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	return nil
}
