package condition

import "time"

// Conditions of disks, stored data and retention.
var (
	ReadOnly = Declare(Spec{
		Name:     "StrandlineReadOnly",
		Severity: Critical,
		Expr:     `strandline_read_only == 1`,
		Summary:  "{{ or $labels.node $labels.instance }} is rejecting writes because its disk is almost full.",
		Remedy:   "Free up space, enlarge the disk or shorten the retention period. Writes resume automatically.",
	})

	TierFull = Declare(Spec{
		Name:     "StrandlineTierFull",
		Severity: Warning,
		Expr:     `max without (tier) (strandline_tier_full) == 1 unless strandline_read_only == 1`,
		Wait:     10 * time.Minute,
		Summary:  "Compaction on {{ or $labels.node $labels.instance }} is paused because the disk of a tier is full.",
		Remedy:   "Enlarge the disk or shorten the retention period. The tier label of strandline_tier_full shows which tier is full.",
	})

	DiskTooSmall = Declare(Spec{
		Name:     "StrandlineDiskTooSmall",
		Severity: Warning,
		Expr:     `min without (tier) (strandline_disk_full_in_seconds) < 30 * 86400 unless strandline_read_only == 1`,
		Wait:     time.Hour,
		Summary:  "A disk on {{ or $labels.node $labels.instance }} will be full in about {{ $value | humanizeDuration }}, before the retention frees any space.",
		Remedy:   "Enlarge the disk, shorten retention, or set retention-bytes to delete the oldest samples in time. A full disk rejects writes.",
	})

	// This needs hours of history, which must outlast a restart. A standby has none, and its catch-up would distort the
	// trend, so it relies on StrandlineDiskTooSmall.
	DiskFillsUp = Declare(Spec{
		Name:     "StrandlineDiskFillsUp",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `min without (tier) (predict_linear(strandline_disk_free_bytes[6h], 4 * 86400)) < 0
			unless (strandline_read_only == 1 or max without (tier) (strandline_tier_full) == 1)`,
		Wait:        time.Hour,
		PrimaryOnly: true,
		Summary:     "A disk on {{ or $labels.node $labels.instance }} is predicted to be full within four days.",
		Remedy:      "Enlarge the disk, or store less data by lowering retention or retention-bytes.",
	})

	DiskSlow = Declare(Spec{
		Name:     "StrandlineDiskSlow",
		Severity: Warning,
		Expr:     `rate(strandline_log_fsync_seconds_total[5m]) / rate(strandline_log_fsyncs_total[5m]) > 0.5`,
		Wait:     10 * time.Minute,
		Summary:  "WAL fsyncs on {{ or $labels.node $labels.instance }} take {{ $value | humanizeDuration }} on average.",
		Remedy:   "Every write waits for an fsync. The disk may be overloaded by another process, or it may be failing.",
	})

	BlocksDamaged = Declare(Spec{
		Name:     "StrandlineBlocksDamaged",
		Severity: Critical,
		Expr:     `sum without (shard) (strandline_blocks_quarantined) > 0`,
		Wait:     10 * time.Minute,
		Summary:  "{{ $value }} blocks on {{ or $labels.node $labels.instance }} are corrupt or missing.",
		Remedy:   "Queries that read these blocks fail. A cluster restores them from other replicas automatically. If the alert persists, or on a standalone server, check the disk and see `strandline manual recovery`.",
	})

	LogDamaged = Declare(Spec{
		Name:     "StrandlineLogDamaged",
		Severity: Critical,
		Expr:     `strandline_log_damaged_total > 0`,
		Summary:  "WAL corruption was detected on {{ or $labels.node $labels.instance }} at startup.",
		Remedy:   "Check the disk. The startup messages in the server log show which data was lost. The alert resolves after the next restart.",
	})

	JobPostponed = Declare(Spec{
		Name:     "StrandlineJobPostponed",
		Severity: Warning,
		Expr:     `max without (state) (strandline_jobs{state="postponed"}) > 0`,
		Summary:  "{{ or $labels.node $labels.instance }} has postponed a {{ $labels.kind }} job because it crashed repeatedly while the job was running.",
		Remedy:   "Find the cause in the server log, and raise the memory limit if the server was OOM-killed. A clean restart retries the job immediately.",
	})

	// This does not wait, because the reduction may be the remedy for a full disk.
	RetentionReductionPending = Declare(Spec{
		Name:     "StrandlineRetentionReductionPending",
		Severity: Critical,
		Scope:    PerCluster,
		Summary:  "The retention settings would delete or downsample a large share of the samples, and wait for a confirmation.",
		Remedy:   "Either the settings have changed, or much data is overdue after downtime or a restore. To keep the data, increase retention, retention-bytes or the periods in retention-rules, and reload. If the deletion is intended, run `strandline retention confirm`. The disks can fill up until you do either. See `strandline manual retention`.",
	})

	RetentionNotApplied = Declare(Spec{
		Name:     "StrandlineRetentionNotApplied",
		Severity: Warning,
		Wait:     time.Hour,
		Scope:    PerCluster,
		Unless:   `on (job) (strandline_cluster_setting_differs{setting=~"retention.*"} == 1 or strandline_cluster_node_unhealthy{cause=~"down|isolated"})`,
		Summary:  "The configured retention has not been in effect for more than an hour, so the disks can fill up.",
		Remedy:   "The notifications in the web UI show the cause. Start all nodes, and give them the same retention settings. See `strandline manual retention`.",
	})

	RetentionNotSet = Declare(Spec{
		Name:     "StrandlineRetentionNotSet",
		Severity: Notice,
		Summary:  "A retention setting is absent, so its recorded value stays in effect.",
		Remedy:   "To change the value, set it on every node.",
	})
)
