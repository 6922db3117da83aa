package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
)

func newStandby() *cobra.Command {
	request := client.Request{Method: http.MethodGet, Path: standby.StatusPath, Wait: client.Quick, Repeatable: true}
	return clusterCommand("standby", "Show whether a server is the primary or the standby, and the lag between them", request, writeStandbyStatus)
}

func newPromote() *cobra.Command {
	var f queryFlags
	var force bool
	cmd := &cobra.Command{
		Use:   "promote",
		Short: "Make a standby the primary",
		Long: `Make a standby the primary. It starts to scrape, evaluate rules and accept writes.
The command prints the time until which its data is complete.
The former primary becomes the standby as soon as either side reaches the other.

After one side of a pair was restored from a backup, the command selects the side to keep.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			response, err := f.Change(cmd.Context(), standby.PromotePath, url.Values{"force": {strconv.FormatBool(force)}})
			if err != nil {
				return err
			}
			if f.format == "json" {
				return writeJSON(cmd.OutOrStdout(), response)
			}
			return writePromotion(cmd.OutOrStdout(), response.Data, time.Now())
		},
	}
	f.clusterFlags(cmd)
	cmd.Flags().BoolVar(&force, "force", false, "promote this side even if it was more than a minute behind its primary, or was restored from a backup")
	return cmd
}

func writeStandbyStatus(w io.Writer, data json.RawMessage) error {
	var s standby.Status
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	if s.PeerURL == "" && s.Role == standby.Primary {
		_, err := fmt.Fprintln(w, "This server has no standby. To add one, see `strandline manual standby`.")
		return err
	}
	lag := "unknown"
	if s.LagSeconds != nil {
		lag = (time.Duration(*s.LagSeconds) * time.Second).String()
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "Role:\t%s\n", s.Role)
	fmt.Fprintf(table, "Other side:\t%s (%s)\n", s.PeerURL, cmp.Or(s.PeerRole, "no response"))
	fmt.Fprintf(table, "Lag:\t%s\n", lag)
	for _, problem := range s.Problems {
		fmt.Fprintf(table, "Problem:\t%s\n", problem)
	}
	return table.Flush()
}

func writePromotion(w io.Writer, data json.RawMessage, now time.Time) error {
	var s standby.Status
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	text := "This server is the primary. Point your senders and Grafana to it, unless their URL follows the primary.\n"
	isConfirmed := s.PeerRole != "" && s.PeerRole != standby.Primary
	if s.CompleteUntil != nil {
		text += fmt.Sprintf("Its data is complete until %s (%v ago). ", s.CompleteUntil.Format(time.RFC3339), max(now.Sub(*s.CompleteUntil), 0).Round(time.Second))
		switch {
		case s.Diverged:
			text += "The other side delivers no samples, because the two sides cannot be merged.\n"
		case isConfirmed:
			text += "The former primary now delivers the rest.\n"
		default:
			text += "Any samples that the former primary accepted later are missing until it returns with its data.\n"
		}
	}
	if s.PeerURL != "" && !isConfirmed {
		text += fmt.Sprintf("%s has not confirmed the promotion. If it is running, it also scrapes and sends alerts until either side reaches the other.\n", s.PeerURL)
	}
	for _, problem := range s.Problems {
		text += fmt.Sprintf("Problem: %s\n", problem)
	}
	_, err := io.WriteString(w, text)
	return err
}
