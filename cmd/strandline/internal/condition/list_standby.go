package condition

import "time"

// Conditions of a standby pair.
var (
	// The wait outlasts a restart of the primary, but ends before Alertmanager expires the primary's alerts.
	PrimaryUnreachable = Declare(Spec{
		Name:     "StrandlinePrimaryUnreachable",
		Severity: Critical,
		Wait:     2 * time.Minute,
		Scope:    PerCluster,
		Unless:   `on (instance, node) strandline_cluster_node_unhealthy{cause="isolated"}`,
		Summary:  "The standby cannot reach its primary, or another store has replaced it. If the primary is down or empty, your alerts cannot fire.",
		Remedy:   "Run `strandline standby` on the standby to see the error. If the primary cannot be restarted soon with its data, run `strandline promote` there. See `strandline manual standby`.",
	})

	StandbyStopped = Declare(Spec{
		Name:     "StrandlineStandbyStopped",
		Severity: Warning,
		Wait:     5 * time.Minute,
		Scope:    PerPair,
		Summary:  "The standby is not being synchronized, although the two sides are running.",
		Remedy:   "Run `strandline standby` on both sides to see the cause and the remedy. See `strandline manual standby`.",
	})

	StandbyIncomplete = Declare(Spec{
		Name:     "StrandlineStandbyIncomplete",
		Severity: Warning,
		Wait:     5 * time.Minute,
		Scope:    PerPair,
		Summary:  "One side of the standby pair lacks samples that it has rejected or lost.",
		Remedy:   "Run `strandline standby` to see the period. Correct the cause, and run `strandline resend standby-peer` on the side that has the samples. See `strandline manual standby`.",
	})

	// The wait allows for a change that is applied to one side after the other.
	StandbyDiffers = Declare(Spec{
		Name:     "StrandlineStandbyDiffers",
		Severity: Warning,
		Wait:     15 * time.Minute,
		Scope:    PerPair,
		Summary:  "The two sides of the standby pair have different settings, or one side lacks a deletion or another change.",
		Remedy:   "Run `strandline standby` on both sides to see the differences and the remedies. List intended differences in `standby-allowed-differences`. See `strandline manual standby`.",
	})
)
