package rollout

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
)

// keepAnnotation has the number of seconds for which a finished Job is kept if Argo CD has created it.
const keepAnnotation = "strandline/argocd-keep-seconds"

const keepJobTimeout = 30 * time.Second

// KeepJobForArgoCD raises the ttlSecondsAfterFinished of a Job that Argo CD has created to the value of keepAnnotation.
//
// No single value in the manifest suits all tools. kubectl and Helm do not run a Job again while the finished one
// exists, so it must be deleted immediately. Argo CD deletes it before each sync, but can wait forever for one
// that has disappeared before it saw the result.
func KeepJobForArgoCD(ctx context.Context, jobs batchclient.JobInterface, name string) error {
	ctx, cancel := context.WithTimeout(ctx, keepJobTimeout)
	defer cancel()
	job, err := jobs.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if !isManagedByArgoCD(job) {
		return nil
	}
	seconds, err := strconv.ParseUint(job.Annotations[keepAnnotation], 10, 31)
	if err != nil {
		return fmt.Errorf("invalid annotation %s: %w", keepAnnotation, err)
	}
	patch := fmt.Appendf(nil, `{"spec":{"ttlSecondsAfterFinished":%d}}`, seconds)
	_, err = jobs.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// isManagedByArgoCD recognizes both argocd-controller and argocd-application-controller, which Argo CD uses
// depending on its version and sync options.
func isManagedByArgoCD(job *batchv1.Job) bool {
	return slices.ContainsFunc(job.ManagedFields, func(entry metav1.ManagedFieldsEntry) bool {
		return strings.HasPrefix(entry.Manager, "argocd")
	})
}
