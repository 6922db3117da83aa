package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/engine"
)

var (
	errNothingToConfirm = errors.New("nothing to confirm, because the retention settings that the server has loaded are in effect; " +
		"to change them, edit the configuration and reload every node first")
	errOlderServer = errors.New("the reduction was not applied, because the server runs a release before 0.9.0; run this command against an upgraded node")
)

func newRetentionConfirm() *cobra.Command {
	var f retentionFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "confirm",
		Short: "Apply retention settings that wait because they delete a large share of the samples",
		Long: `Show what the retention settings that the server has loaded would delete, and apply them immediately. Reload every
node of a cluster first, and then run this command once, against any node. A standby requires its own confirmation.`,
		Example: `  strandline retention confirm
  strandline retention confirm --server http://n1:9595 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runRetentionConfirm(cmd, &f, yes) },
	}
	f.clusterFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func runRetentionConfirm(cmd *cobra.Command, f *retentionFlags, yes bool) error {
	if f.format == "json" && !yes {
		return errors.New("--format json requires --yes; to preview the change as JSON, run `strandline retention`")
	}

	_, seen, err := requestReduction(cmd.Context(), f, "")
	if err != nil {
		return err
	}
	if seen.ID == "" {
		return errNothingToConfirm
	}

	out := cmd.OutOrStdout()
	if f.format != "json" {
		fmt.Fprintf(out, "in effect: %s\nnew:       %s\n\n", seen.From, seen.To)
		if err := runRetention(cmd, f); err != nil {
			return err
		}
		fmt.Fprintln(out)
	}
	if !yes {
		if err := confirm(cmd, "These samples will be deleted immediately and permanently."); err != nil {
			return err
		}
	}

	// The ID makes the server reject a change that differs from the one that was shown.
	response, confirmed, err := requestReduction(cmd.Context(), f, seen.ID)
	if err != nil {
		return err
	}
	if !confirmed.Applied {
		return errOlderServer
	}

	if f.format == "json" {
		return writeJSON(out, response)
	}
	_, err = fmt.Fprintln(out, "confirmed; the settings are in effect")
	return err
}

// requestReduction describes the reduction that waits, and applies it if id is not empty.
func requestReduction(ctx context.Context, f *retentionFlags, id string) (*client.Response, *engine.RetentionReduction, error) {
	request := f.Change
	if id == "" {
		request = f.Query
	}

	response, err := request(ctx, admin.ConfirmRetentionPath, url.Values{"id": {id}})
	if response != nil && response.ErrorType == "not_found" {
		return nil, nil, fmt.Errorf("%w: %w", errOlderServer, err)
	}
	if err != nil {
		return nil, nil, err
	}

	var r engine.RetentionReduction
	return response, &r, json.Unmarshal(response.Data, &r)
}
