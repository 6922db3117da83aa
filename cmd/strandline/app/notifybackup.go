package app

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
)

// maxRecoveryPointAge is the threshold of the alert StrandlineBackupBehind.
const maxRecoveryPointAge = 5 * time.Minute

// backupProblems reports the conditions of the continuous backup and of garbage collection. o may be nil.
func backupProblems(o *engine.ObjectStatus) (list []condition.Problem) {
	if o == nil {
		return nil
	}
	if o.GCErr != nil {
		text := fmt.Sprintf("Object store: garbage collection failed: %v.", o.GCErr)
		list = append(list, condition.ObjectCleanupFails.Problem(text, o.GCFailed))
	}
	if o.DeletionWarning != "" {
		text := fmt.Sprintf("Object store: %s. If this server runs on a copy of a data directory, stop it, because the original may need them. "+
			"To delete them sooner, run `strandline backup release-objects`.", o.DeletionWarning)
		list = append(list, condition.ObjectDeletionPending.Problem(text, time.Now()))
	}
	if o.Err != nil {
		list = append(list, condition.UploadsFail.Problem(fmt.Sprintf("Object store: %v.", o.Err), o.FailingSince))
	}
	if o.Previous != "" {
		text := fmt.Sprintf("Object store: switched from store %s to store %s, because %s.", o.Previous, o.Store, o.Reason)
		list = append(list, condition.StoreIDChanged.Problem(text, o.Since))
	}
	if o.Problem != "" {
		text := fmt.Sprintf("The continuous backup cannot be restored: %s.", o.Problem)
		list = append(list, condition.BackupBehind.Problem(text, o.ProblemSince))
	} else if o.RecoveryPointAge > maxRecoveryPointAge {
		text := fmt.Sprintf("The continuous backup is behind: a restore would lose the last %v.", o.RecoveryPointAge.Round(time.Second))
		list = append(list, condition.BackupBehind.Problem(text, time.Now()))
	}
	return list
}
