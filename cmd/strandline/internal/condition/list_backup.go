package condition

import "time"

// Conditions of backups and the object store.
var (
	BackupFails = Declare(Spec{
		Name:     "StrandlineBackupFails",
		Severity: Warning,
		Expr:     `strandline_backup_last_successful == 0`,
		Summary:  "The last scheduled backup on {{ or $labels.node $labels.instance }} failed.",
		Remedy:   "The server log shows the cause. Check the backup-dir setting and the free space on its disk.",
	})

	BackupBehind = Declare(Spec{
		Name:     "StrandlineBackupBehind",
		Severity: Critical,
		Expr:     `strandline_backup_recovery_point_age_seconds > 300`,
		Wait:     5 * time.Minute,
		Summary:  "A restore from the object store would lose the last {{ $value | humanizeDuration }} of data on {{ or $labels.node $labels.instance }}.",
		Remedy:   "The web UI and the server log show the cause. If strandline_backup_restorable is 0 and there is no error, the first backup is still being uploaded.",
	})

	UploadsFail = Declare(Spec{
		Name:     "StrandlineUploadsFail",
		Severity: Warning,
		Expr: `strandline_object_store_failing == 1
			unless on (instance, node) (strandline_backup_recovery_point_age_seconds > 300 or strandline_object_tier_failing == 1)`,
		Wait:    15 * time.Minute,
		Summary: "Uploads from {{ or $labels.node $labels.instance }} to the object store are failing.",
		Remedy:  "The server log shows the error. Run `strandline check config --test-object-store FILE` on that node to test its access.",
	})

	ObjectTierFails = Declare(Spec{
		Name:     "StrandlineObjectTierFails",
		Severity: Warning,
		Expr: `strandline_object_tier_failing == 1
			unless on (instance, node) (strandline_backup_recovery_point_age_seconds > 300 and strandline_object_store_failing == 1)`,
		Wait:    30 * time.Minute,
		Summary: "The object-store tier on {{ or $labels.node $labels.instance }} cannot move or find blocks.",
		Remedy:  "The web UI and the server log show the error. Old blocks stay on the local disk, and queries that need a missing object fail.",
	})

	ObjectCleanupFails = Declare(Spec{
		Name:     "StrandlineObjectCleanupFails",
		Severity: Warning,
		Expr: `strandline_object_store_gc_failing == 1
			unless on (instance, node) strandline_object_store_failing == 1`,
		Summary: "Garbage collection in the object store failed on {{ or $labels.node $labels.instance }}.",
		Remedy:  "Unused objects stay in the bucket until a daily run succeeds. The web UI and the server log show the error.",
	})

	StoreIDChanged = Declare(Spec{
		Name:     "StrandlineStoreIDChanged",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `max without (instance, node) (strandline_object_store_id_changed) == 1`,
		Summary:  "Strandline has switched to a new store ID in the object store.",
		Remedy:   "A copy of the data directory may be using the same prefix. The server log shows the reason; see `strandline manual backup`. The alert resolves after 24 hours.",
	})

	ObjectDeletionPending = Declare(Spec{
		Name:     "StrandlineObjectDeletionPending",
		Severity: Warning,
		Group:    StoredGroup,
		Expr:     `max without (instance, node) (strandline_object_store_gc_unusual_deletion) == 1`,
		Summary:  "An unusually large part of the object-store tier or of the backups will be deleted.",
		Remedy:   "The web UI shows the cause and the remaining time. If this server runs on a copy of a data directory, stop it. Otherwise, confirm the deletion with `strandline backup release-objects`.",
	})

	ObjectsReplaced = Declare(Spec{
		Name:     "StrandlineObjectsReplaced",
		Severity: Warning,
		Summary:  "The object-store tier on {{ or $labels.node $labels.instance }} has replaced missing objects with those of another copy of the data directory.",
		Remedy:   "The server log lists the objects, which include the writes and deletes of that copy. Unless this server was restored from a disk snapshot, stop the other copy. The alert resolves after the next restart.",
	})

	ObjectTierTurnedOff = Declare(Spec{
		Name:     "StrandlineObjectTierTurnedOff",
		Severity: Notice,
		Summary:  "The object-store tier is turned off, but some blocks are still stored only in the bucket.",
		Remedy:   "Keep the bucket until all nodes have downloaded their blocks.",
	})
)
