package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/dashboards/grafana"
	"github.com/strandline-db/strandline/server/textfile"
)

// dashboardFlags are those of the commands below `dashboard`.
type dashboardFlags struct {
	client.Client
	output, id, format string
	replace            bool
}

func newDashboard() *cobra.Command {
	cmd := &cobra.Command{Use: "dashboard", Short: "Convert, save, list, export and delete dashboards"}
	var f dashboardFlags
	addClientFlags(cmd, cmd.PersistentFlags(), "URL of the server", &f.Client)
	bring := &cobra.Command{
		Use:   "import FILE",
		Short: "Import a Grafana (JSON) or Strandline (YAML) dashboard and report anything that was skipped",
		Example: `  strandline dashboard import node-exporter-full.json
  strandline dashboard import node-exporter-full.json --output dashboards/node.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.importDashboard(cmd.Context(), args[0], cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	bring.Flags().StringVar(&f.output, "output", "", "write to this file instead of saving on the server; - is standard output")
	bring.Flags().StringVar(&f.id, "id", "", "dashboard ID on the server (default: the Grafana ID or the file name)")
	bring.Flags().BoolVar(&f.replace, "replace", false, "overwrite an existing dashboard or file of the same name")
	list := &cobra.Command{
		Use:   "list",
		Short: "List the dashboards of a server",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.list(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	export := &cobra.Command{
		Use:   "export ID",
		Short: "Export a dashboard as YAML or as Grafana JSON",
		Example: `  strandline dashboard export server > mine.yaml
  strandline dashboard export server --format grafana > server.json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.export(cmd.Context(), args[0], cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	formatFlag(export.Flags(), &f.format, "yaml", "output format: yaml or grafana")
	remove := &cobra.Command{
		Use:   "delete ID",
		Short: "Delete a saved dashboard; a built-in dashboard with the same ID becomes visible again",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			_, err := f.request(cmd.Context(), http.MethodDelete, "/"+url.PathEscape(args[0]), nil)
			return err
		},
	}
	cmd.AddCommand(bring, list, export, remove)
	return cmd
}

func newCheckDashboards() *cobra.Command {
	return newCheckFiles("dashboards FILE...", "Validate dashboard files and their PromQL expressions",
		func(_ *cobra.Command, file string, data []byte, p parser.Parser) (string, error) {
			d, err := dashboards.Parse(file, data)
			if err != nil {
				return "", err
			}
			if err := d.CheckQueries(p); err != nil {
				return "", fmt.Errorf("%s: %w", file, err)
			}
			n := 0
			for _, r := range d.Rows {
				n += len(r.Panels)
			}
			return fmt.Sprintf("%d panels", n), nil
		})
}

// importDashboard reads a dashboard and saves it on the server or in a file.
func (f *dashboardFlags) importDashboard(ctx context.Context, name string, stdin io.Reader, out, errOut io.Writer) error {
	data, err := readInput(name, stdin)
	if err != nil {
		return err
	}
	d, err := migrate.ConvertDashboard(name, data)
	if err != nil {
		return err
	}
	tell(errOut, d.Notes)
	if f.output != "" {
		return f.write(d.Text, out)
	}
	if f.id == "" {
		f.id = d.ID
	}
	if err := f.save(ctx, d.Text); err != nil {
		return err
	}
	fmt.Fprintf(out, "saved as %s\n", f.id)
	return nil
}

// tell writes what an import or export could not take over.
func tell(out io.Writer, notes []dashboards.Note) {
	for _, n := range notes {
		fmt.Fprintln(out, "note:", strings.TrimPrefix(n.Panel+": "+n.Text, ": "))
	}
}

// export writes a dashboard of the server.
func (f *dashboardFlags) export(ctx context.Context, id string, out, errOut io.Writer) error {
	if f.format != "yaml" && f.format != "grafana" {
		return fmt.Errorf("--format: unknown format %q: use yaml or grafana", f.format)
	}
	text, err := f.request(ctx, http.MethodGet, "/"+url.PathEscape(id)+"?format=yaml", nil)
	if err != nil {
		return err
	}
	if f.format == "grafana" {
		d, err := dashboards.Parse(id, text)
		if err != nil {
			return err
		}
		var notes []dashboards.Note
		if text, notes, err = grafana.Export(id, d); err != nil {
			return err
		}
		tell(errOut, notes)
	}
	_, err = out.Write(text)
	return err
}

func readInput(name string, stdin io.Reader) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(stdin)
	}
	return textfile.Read(name)
}

func (f *dashboardFlags) write(text []byte, out io.Writer) error {
	if f.output == "-" {
		_, err := out.Write(text)
		return err
	}
	how := os.O_CREATE | os.O_WRONLY | os.O_TRUNC
	if !f.replace {
		how |= os.O_EXCL
	}
	file, err := os.OpenFile(f.output, how, 0o644)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s already exists: choose another name or use --replace", f.output)
	} else if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}

func (f *dashboardFlags) save(ctx context.Context, text []byte) error {
	path := "/" + url.PathEscape(f.id)
	if f.replace {
		was, err := f.request(ctx, http.MethodGet, "", nil)
		if err != nil {
			return err
		}
		path += "?version=" + versionOf(was, f.id)
	}
	_, err := f.request(ctx, http.MethodPut, path, text)
	if err != nil && strings.Contains(err.Error(), dashboards.ErrExists.Error()) {
		return fmt.Errorf("dashboard %q already exists: choose another --id or use --replace", f.id)
	}
	return err
}

// listed is an answer with all dashboards.
type listed struct {
	Warnings []string
	Data     struct {
		Dashboards []struct{ ID, Title, Source, Version, Error string }
	}
}

// versionOf returns that of a stored dashboard; empty: there is none.
func versionOf(list []byte, id string) string {
	var all listed
	_ = json.Unmarshal(list, &all) // ask has read it
	for _, d := range all.Data.Dashboards {
		if d.ID == id && d.Version != "" {
			return d.Version
		}
	}
	return ""
}

func (f *dashboardFlags) list(ctx context.Context, out, errOut io.Writer) error {
	text, err := f.request(ctx, http.MethodGet, "", nil)
	if err != nil {
		return err
	}
	var all listed
	if err := json.Unmarshal(text, &all); err != nil {
		return fmt.Errorf("%w: %w", client.ErrFailed, err)
	}
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "ID\tSOURCE\tTITLE")
	for _, d := range all.Data.Dashboards {
		fmt.Fprintf(t, "%s\t%s\t%s\n", printable(d.ID), printable(d.Source), printable(d.Title))
		for line := range strings.Lines(d.Error) {
			fmt.Fprintf(t, "\t\t  %s\n", printable(strings.TrimSpace(line)))
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, w := range all.Warnings {
		fmt.Fprintln(errOut, "note:", w)
	}
	return nil
}

// request sends a request to the dashboards API, and returns the body of a successful response.
func (f *dashboardFlags) request(ctx context.Context, method, path string, body []byte) (text []byte, err error) {
	request := client.Request{Method: method, Path: "/api/v1/dashboards" + path, Body: body, Wait: client.Quick, Repeatable: method == http.MethodGet}
	err = f.Fetch(ctx, request, func(res *http.Response) (err error) {
		if text, err = io.ReadAll(res.Body); err != nil || res.StatusCode == http.StatusOK {
			return err
		}
		return client.NewStatusError(res.StatusCode, res.Header, explainDashboardFailure(res, text))
	})
	if e, ok := errors.AsType[*url.Error](err); ok && e.Op != "parse" {
		return nil, fmt.Errorf("%w: start the server, or specify a running one with --server", err)
	}
	return text, err
}

func explainDashboardFailure(res *http.Response, body []byte) error {
	var a client.Response
	switch {
	case res.StatusCode == http.StatusUnauthorized || res.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w: %s: use --token-file, or user:password@ in --server; saving requires the admin role", client.ErrFailed, res.Status)
	case json.Unmarshal(body, &a) != nil || a.Error == "":
		return fmt.Errorf("%w: %s: is this the URL of a Strandline server?", client.ErrFailed, res.Status)
	}
	return fmt.Errorf("%w: %s", client.ErrFailed, a.Error)
}
