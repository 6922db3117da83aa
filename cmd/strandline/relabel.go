package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/textfile"
)

// relabelFlags are the flags of the relabel command.
type relabelFlags struct {
	queryFlags
	file string
}

func newRelabel() *cobra.Command {
	var f relabelFlags
	cmd := &cobra.Command{
		Use:   "relabel SERIES...",
		Short: "Show what write-relabel-configs does to a series, without storing anything",
		Long: `Show each rule of write-relabel-configs that changes or drops a series, and the labels that would be stored.
The command uses the rules in effect on a running server, or those in the file given by --config.`,
		Example: `  strandline relabel --config strandline.yml 'http_requests_total{job="api",user_id="17"}'`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, series []string) error {
			p, err := f.preview(cmd.Context(), series)
			if err != nil {
				return err
			}
			if f.format == "json" {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(p)
			}
			return writeRelabeling(cmd.OutOrStdout(), p)
		},
	}
	f.clusterFlags(cmd)
	cmd.Flags().StringVar(&f.file, "config", "", "configuration file with the rules to try; no server is needed")
	cmd.PreRunE = exclusiveFlags("config", "server")
	return cmd
}

func (f *relabelFlags) preview(ctx context.Context, series []string) (*ingest.RelabelPreview, error) {
	if f.file == "" {
		a, err := f.Query(ctx, "/api/v1/relabel/dry_run", url.Values{"series[]": series})
		if err != nil {
			return nil, err
		}
		p := &ingest.RelabelPreview{}
		return p, json.Unmarshal(a.Data, p)
	}
	data, err := textfile.Read(f.file)
	if err != nil {
		return nil, err
	}
	c, err := config.Load(data, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.file, err)
	}
	return ingest.PreviewRelabeling(c.WriteRelabelConfigs, nil, series)
}

func writeRelabeling(w io.Writer, p *ingest.RelabelPreview) error {
	var b strings.Builder
	if p.Rules == 0 {
		b.WriteString("write-relabel-configs has no rules.\n")
	}
	for _, s := range p.Series {
		fmt.Fprintln(&b, s.Input)
		for _, step := range s.Steps {
			rule := fmt.Sprintf("rule %d (%s)", step.Rule, step.Action)
			if step.Rule == 0 {
				rule = "a drop in /api/v1/status/drops"
			}
			if step.Output == "" {
				fmt.Fprintf(&b, "  dropped by %s\n", rule)
			} else {
				fmt.Fprintf(&b, "  %s: %s\n", rule, step.Output)
			}
		}
		switch {
		case s.Error != "":
			fmt.Fprintf(&b, "  rejected: %s\n", s.Error)
		case s.Output == s.Input:
			b.WriteString("  stored unchanged\n")
		case s.Output != "":
			fmt.Fprintf(&b, "  stored as %s\n", s.Output)
		}
		if s.CollidesWith != "" {
			fmt.Fprintf(&b, "  warning: its samples are mixed with those of %s\n", s.CollidesWith)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
