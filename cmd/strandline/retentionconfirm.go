package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/engine"
)

var errNothingToConfirm = errors.New("nothing to confirm, because these settings delete no more than the policy in effect; " +
	"to confirm a change that the server has not loaded yet, specify it with --config, --retention or --retention-bytes")

func newRetentionConfirm() *cobra.Command {
	var f retentionFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "confirm",
		Short: "Confirm that a reduction of the retention is intended, so that it raises no alert",
		Long: `Show what a reduction of the retention deletes, and record that it is intended. StrandlineRetentionReductionPending
then does not fire for this change, on any node of the cluster or on its standby.

To avoid the alert, specify the new settings with the flags, and apply them within 24 hours. Without these flags, the
command confirms the settings that the server has loaded. It changes no setting, and does not shorten the grace period.`,
		Example: `  strandline retention confirm --config strandline.yml
  strandline retention confirm --retention 90d --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runRetentionConfirm(cmd, &f, yes) },
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func runRetentionConfirm(cmd *cobra.Command, f *retentionFlags, yes bool) error {
	if f.format == "json" && !yes {
		return errors.New("--format json requires --yes; to preview the change as JSON, run `strandline retention`")
	}
	form, _, err := f.proposal()
	if err != nil {
		return err
	}

	_, seen, err := requestReduction(cmd, f, form)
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
	if len(seen.OlderNodes) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: these nodes run an older release and send StrandlineRetentionReductionPending anyway: %s. "+
			"Upgrade them first, or silence the alert.\n", strings.Join(seen.OlderNodes, ", "))
	}
	warnIfStandby(cmd, f)
	if !yes {
		if err := confirm(cmd, "These samples will be deleted permanently, without an alert."); err != nil {
			return err
		}
	}

	// The ID makes the server reject a change that differs from the one that was shown.
	form.Set("id", seen.ID)
	response, confirmed, err := requestReduction(cmd, f, form)
	if err != nil {
		return err
	}
	if f.format == "json" {
		return writeJSON(out, response)
	}
	_, err = fmt.Fprintf(out, "confirmed; every node must have these settings by %s, and the samples are deleted after the grace period of one hour\n",
		confirmed.ValidUntil.Format(time.RFC3339))
	return err
}

// warnIfStandby warns that a confirmation does not reach the primary. It prints nothing if the role is unknown.
func warnIfStandby(cmd *cobra.Command, f *retentionFlags) {
	var status standby.Status
	err := f.Get(cmd.Context(), standby.StatusPath, nil, &status)
	if err == nil && status.Role == standby.Standby {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: this server is a standby, so the confirmation does not cover its primary. "+
			"To confirm a change of both sides, use --server %s.\n", status.PeerURL)
	}
}

// requestReduction describes the reduction in form, and confirms it if form has its ID. Both can be repeated.
func requestReduction(cmd *cobra.Command, f *retentionFlags, form url.Values) (*client.Response, *engine.RetentionReduction, error) {
	response, err := f.Query(cmd.Context(), admin.ConfirmRetentionPath, form)
	if response != nil && response.ErrorType == "not_found" {
		return nil, nil, fmt.Errorf("%w; a confirmation requires a server of release 0.8.0 or later", err)
	}
	if err != nil {
		return nil, nil, err
	}

	var r engine.RetentionReduction
	return response, &r, json.Unmarshal(response.Data, &r)
}
