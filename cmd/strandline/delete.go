package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/api"
)

// deleteFlags are the flags of the delete command.
type deleteFlags struct {
	queryFlags
	match      []string
	start, end string
	dry, yes   bool
}

func newDelete() *cobra.Command {
	var f deleteFlags
	cmd := &cobra.Command{
		Use:   "delete --match SELECTOR",
		Short: "Count the matching samples and delete them after confirmation",
		Long: `Count the matching samples and, after confirmation, delete them from a running server or from all nodes
of its cluster. Samples written afterwards are kept, even if their timestamps are in the deleted range.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runDelete(cmd, &f) },
	}
	f.clusterFlags(cmd)
	fl := cmd.Flags()
	fl.StringArrayVar(&f.match, "match", nil, `series selector, such as 'up{job="old"}'; can be repeated`)
	fl.StringVar(&f.start, "start", "", "start time, as RFC 3339 or Unix seconds (default: the oldest sample)")
	fl.StringVar(&f.end, "end", "", "end time, as RFC 3339 or Unix seconds (default: the newest sample)")
	fl.BoolVar(&f.dry, "dry-run", false, "count the matching samples without deleting them")
	fl.BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	if err := cmd.MarkFlagRequired("match"); err != nil {
		panic(err) // the flag is defined above
	}
	return cmd
}

// form returns the parameters of the request.
func (f *deleteFlags) form() (url.Values, error) {
	form := url.Values{"match[]": f.match}
	for name, text := range map[string]string{"start": f.start, "end": f.end} {
		if text == "" {
			continue
		}
		t, err := client.ParseTime(text)
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", name, err)
		}
		form.Set(name, client.FormatTime(t))
	}
	return form, nil
}

func runDelete(cmd *cobra.Command, f *deleteFlags) error {
	const path = "/api/v1/admin/tsdb/delete_series"
	form, err := f.form()
	if err != nil {
		return err
	}
	form.Set("dry_run", "true")
	a, err := f.Query(cmd.Context(), path, form)
	if err != nil {
		return err
	}
	var d api.Deleted
	if err := json.Unmarshal(a.Data, &d); err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if f.format == "json" {
		err = writeJSON(out, a)
	} else {
		err = writeDeleted(out, &d)
	}
	for _, warning := range a.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	if err != nil || f.dry || d.Samples == 0 {
		return err
	}
	if !f.yes {
		if err := confirm(cmd, "They will be deleted permanently."); err != nil {
			return err
		}
	}
	form.Del("dry_run")
	if _, err := f.Change(cmd.Context(), path, form); err != nil || f.format == "json" {
		return err
	}
	_, err = fmt.Fprintln(out, "deleted; disk space is reclaimed in the background")
	return err
}

func writeDeleted(w io.Writer, d *api.Deleted) error {
	size := ""
	if d.Bytes > 0 { // A node without blocks has no estimate.
		size = fmt.Sprintf(", about %d bytes on disk", d.Bytes)
	}
	_, err := fmt.Fprintf(w, "%d series have %d samples that match%s.\n", d.Series, d.Samples, size)
	return err
}
