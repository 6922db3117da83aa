package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/api"
)

// queryFlags are the flags of the query command.
type queryFlags struct {
	client.Client
	format string
	times  client.QueryTimes
	trace  bool
	stderr io.Writer // for warnings and the trace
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
	addClientFlags(cmd, fl, "URL of the server", &f.Client)
	formatFlag(fl, &f.format, "table", "output format: table, json (the data field of the response), csv (one column for the series) or csv-labels (one column per label, for spreadsheets)")
	fl.StringVar(&f.times.End, "time", "", "evaluation time or end of the range, as RFC 3339 or Unix seconds (default: now)")
	fl.StringVar(&f.times.Range, "range", "", "run a range query over this duration, such as 1h, ending at --time")
	fl.StringVar(&f.times.Step, "step", "15s", "resolution step of a range query")
	fl.BoolVar(&f.trace, "trace", false, "print the query's execution trace and timings to standard error after the result")
	return cmd
}

func runQuery(ctx context.Context, f *queryFlags, expr string, w io.Writer) error {
	write, ok := map[string]func(io.Writer, *client.Response) error{"table": writeTable, "json": writeJSON, "csv": writeCSV}[f.format]
	if !ok && f.format != "csv-labels" {
		return fmt.Errorf("%w, got %q", errFormat, f.format)
	}
	path, form, err := f.times.Form(expr, time.Now())
	if err != nil {
		return err
	}
	if f.trace {
		form.Set("trace", "1")
	}
	if f.format == "csv-labels" {
		return f.copyCSV(ctx, path, form, w)
	}
	a, err := f.Query(ctx, path, form)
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
	// It is not retried, because a part of the result may have been printed.
	res, err := f.Send(ctx, client.Request{Method: http.MethodPost, Path: path, Form: form, Wait: client.Unlimited})
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK || !strings.HasPrefix(res.Header.Get("Content-Type"), "text/csv") {
		_, err := client.Decode(res)
		return cmp.Or(err, errors.New("the server does not support --format csv-labels: upgrade it, or use --format csv"))
	}
	for _, quoted := range res.Header.Values(api.HeaderWarning) {
		text, _ := strconv.Unquote(quoted) // If a proxy has changed it, the header is printed as it is.
		fmt.Fprintln(f.stderr, "note:", cmp.Or(text, quoted))
	}
	_, err = io.Copy(w, res.Body)
	return err
}
