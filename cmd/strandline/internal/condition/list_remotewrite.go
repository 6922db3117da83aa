package condition

import "time"

// Conditions of remote write destinations.
var (
	// Both sides of a standby pair send the same alert about the lag of the standby.
	RemoteWriteBehind = Declare(Spec{
		Name:     "StrandlineRemoteWriteBehind",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `max without (instance, node) (strandline_remote_write_lag_seconds) > 60
			unless on (job, destination) label_replace(` + StandbyStopped.active() + `, "destination", "standby-peer", "", "")`,
		StandbyExpr: `label_replace(max without (instance, node) (strandline_standby_lag_seconds) > 60, "destination", "standby-peer", "", "")
			unless on (job) (` + StandbyStopped.active() + ` or ` + PrimaryUnreachable.active() + `)`,
		Scope:   PerPair,
		Wait:    5 * time.Minute,
		Summary: "Remote write to {{ $labels.destination }} is behind by {{ $value | humanizeDuration }}.",
		Remedy:  "The Cluster page of the web UI shows the last error. The samples are sent later, unless retention or downsampling removes them first. See `strandline manual remote-write`.",
	})

	// StandbyIncomplete reports the samples that a standby has rejected, until they are sent again.
	// A former primary still forwards its backlog, so a standby can have this condition and StrandlineRemoteWriteIncomplete.
	RemoteWriteRejected = Declare(Spec{
		Name:     "StrandlineRemoteWriteRejected",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `sum without (instance, node) (rate(strandline_remote_write_rejected_samples_total{destination!="standby-peer"}[10m])) > 0`,
		Scope:    PerPair,
		Summary:  "The remote write destination {{ $labels.destination }} has rejected samples.",
		Remedy:   "The Cluster page of the web UI and the server log show the reason. Correct it, and run `strandline resend`. See `strandline manual remote-write`.",
	})

	RemoteWriteMixesMetrics = Declare(Spec{
		Name:        "StrandlineRemoteWriteMixesMetrics",
		Severity:    Warning,
		Wait:        15 * time.Minute,
		Scope:       PerCluster,
		PrimaryOnly: true,
		Summary:     "This server's own metrics are forwarded to another Strandline server, where they disturb the built-in alerts.",
		Remedy:      "Change their job label with write_relabel_configs, or see `strandline manual standby`.",
	})

	RemoteWriteWithheld = Declare(Spec{
		Name:     "StrandlineRemoteWriteWithheld",
		Severity: Notice,
		Summary:  "Imported or backfilled samples were not forwarded to a remote write destination.",
		Remedy:   "This normally needs no action. To send them, see `strandline manual remote-write`.",
	})
)
