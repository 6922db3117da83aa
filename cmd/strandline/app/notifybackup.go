package app

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine"
)

// maxRecoveryPointAge is the threshold of the alert StrandlineBackupBehind.
const maxRecoveryPointAge = 5 * time.Minute

// backupNotifications reports the conditions of the continuous backup and of garbage collection. o may be nil.
func backupNotifications(o *engine.ObjectStatus, add notifyFunc) {
	if o != nil {
		if o.GCErr != nil {
			add(fmt.Sprintf("Object store: garbage collection failed: %v.", o.GCErr), o.GCFailed)
		}
		if o.DeletionWarning != "" {
			add(fmt.Sprintf("Object store: %s. If this server runs on a copy of a data directory, stop it, because the original may need them. "+
				"To delete them sooner, send POST /api/v1/admin/object_store/release.", o.DeletionWarning), time.Now())
		}
		if o.Err != nil {
			add(fmt.Sprintf("Object store: %v.", o.Err), o.FailingSince)
		}
		if o.Previous != "" {
			add(fmt.Sprintf("Object store: switched from store %s to store %s, because %s.", o.Previous, o.Store, o.Reason), o.Since)
		}
		if o.Problem != "" {
			add(fmt.Sprintf("The continuous backup cannot be restored: %s.", o.Problem), o.ProblemSince)
		} else if o.RecoveryPointAge > maxRecoveryPointAge {
			add(fmt.Sprintf("The continuous backup is behind: a restore would lose the last %v.", o.RecoveryPointAge.Round(time.Second)), time.Now())
		}
	}
}
