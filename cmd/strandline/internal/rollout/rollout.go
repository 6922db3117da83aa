package rollout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	appsclient "k8s.io/client-go/kubernetes/typed/apps/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

const (
	pollInterval  = time.Second
	returnTimeout = 10 * time.Minute
	// silenceFactor times Rollout.Timeout is how long a run waits for a server whose requests all time out.
	silenceFactor = 10
)

// Cluster is the HTTP API of the cluster.
type Cluster interface {
	Status(context.Context) (*cluster.Status, error)
	// Change requests "drain", "add" or "remove" for a node.
	Change(ctx context.Context, action, node string) error
}

// Rollout changes one StatefulSet. All exported fields are required. Its methods log and retry the errors of both APIs
// until their context is canceled, the StatefulSet is deleted, or an API that the next step needs stays silent.
type Rollout struct {
	// A kubernetes.Interface here would make the linker keep the clients of all API groups.
	Apps        appsclient.StatefulSetsGetter
	Core        coreclient.CoreV1Interface
	Namespace   string
	StatefulSet string
	Cluster     Cluster
	Server      string        // the URL of Cluster, for errors
	Timeout     time.Duration // of one step
	Logger      *slog.Logger

	removing []string // see snapshot
}

// Drain moves all data and votes to the first pods, so that the StatefulSet can be scaled down to replicas.
func (r *Rollout) Drain(ctx context.Context, replicas int) error {
	return r.run(ctx, func(s *snapshot) step { return planDrain(s, replicas) })
}

// Finish replaces the outdated pods and removes the nodes that were scaled away. It returns when all pods are
// up to date and available.
func (r *Rollout) Finish(ctx context.Context) error { return r.run(ctx, planRollout) }

func (r *Rollout) run(ctx context.Context, plan func(*snapshot) step) error {
	lastResponse := time.Now()
	for last := (step{}); ; {
		next, err := r.advance(ctx, plan)
		silentServer := r.silentServer(next, err)
		if silentServer == "" {
			lastResponse = time.Now()
		}
		if err != nil {
			next = waitFor("%v", err)
		}
		switch {
		case silentServer != "" && time.Since(lastResponse) >= silenceFactor*r.Timeout:
			return fmt.Errorf("no response from %s for %s; check whether it is paused, overloaded or unreachable, "+
				"or increase --response-timeout, and run the command again", silentServer, silenceFactor*r.Timeout)
		case next.action == done:
			return nil
		case next.action == fail:
			return errors.New(next.detail)
		case next != last:
			r.Logger.Info(string(next.action), "detail", next.detail)
			last = next
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// silentServer names the server whose timeout has prevented a step, or returns "".
func (r *Rollout) silentServer(next step, err error) string {
	switch {
	case next.action == waitForResponse:
		return r.Server
	case !isTimeout(err):
		return ""
	case next.action == drain, next.action == add, next.action == remove:
		return r.Server
	}
	return "the Kubernetes API server"
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || client.IsTimeout(err)
}

// advance carries out the next step and returns it.
func (r *Rollout) advance(ctx context.Context, plan func(*snapshot) step) (step, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	set, err := r.Apps.StatefulSets(r.Namespace).Get(ctx, r.StatefulSet, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return plan(&snapshot{name: r.StatefulSet, missing: true}), nil
	} else if err != nil {
		return step{}, err
	}
	if set.Status.ObservedGeneration < set.Generation {
		return waitFor("the StatefulSet controller has not observed the change"), nil
	}
	s := &snapshot{name: set.Name, removing: r.removing}
	s.status, s.statusErr = r.status(ctx) // first, because it can be slow and the pods must be current
	pods := r.Core.Pods(r.Namespace)
	list, err := pods.List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
	if err != nil {
		return step{}, err
	}
	s.setPods(set, list.Items, time.Now())

	next := plan(s)
	switch node := next.detail; next.action {
	case replace:
		err = pods.Delete(ctx, node, metav1.DeleteOptions{})
	case evict: // unlike a deletion, this respects the disruption budget, which concurrent host drains also use
		err = pods.EvictV1(ctx, &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: node, Namespace: r.Namespace}})
	case drain:
		err = r.Cluster.Change(ctx, "drain", node)
	case add:
		err = r.Cluster.Change(ctx, "add", node)
	case remove:
		if !slices.Contains(r.removing, node) { // first, because a request that fails can still take effect
			r.removing = append(r.removing, node)
		}
		err = r.Cluster.Change(ctx, "remove", node)
	case discard:
		err = r.deleteVolumes(ctx, set, node)
	}
	if err != nil {
		err = fmt.Errorf("%s (%s): %w", next.action, next.detail, err)
	}
	return next, err
}

func (r *Rollout) status(ctx context.Context) (*cluster.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout/3)
	defer cancel()
	return r.Cluster.Status(ctx)
}

// deleteVolumes deletes the claims that the StatefulSet has created for a removed node, which could not rejoin with
// its data directory after a scale-up.
func (r *Rollout) deleteVolumes(ctx context.Context, set *appsv1.StatefulSet, node string) error {
	claims := r.Core.PersistentVolumeClaims(r.Namespace)
	for i := range set.Spec.VolumeClaimTemplates {
		claim, err := claims.Get(ctx, set.Spec.VolumeClaimTemplates[i].Name+"-"+node, metav1.GetOptions{})
		switch {
		case err != nil:
		case labels.SelectorFromSet(set.Spec.Selector.MatchLabels).Matches(labels.Set(claim.Labels)):
			err = claims.Delete(ctx, claim.Name, *metav1.NewPreconditionDeleteOptions(string(claim.UID)))
		default:
			r.Logger.Warn("keeping a volume that the StatefulSet did not create; empty it before you scale up", "claim", claim.Name)
		}
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	r.removing = slices.DeleteFunc(r.removing, func(name string) bool { return name == node })
	return nil
}

func (s *snapshot) setPods(set *appsv1.StatefulSet, pods []corev1.Pod, now time.Time) {
	for i := range int(*set.Spec.Replicas) {
		s.pods = append(s.pods, pod{name: fmt.Sprintf("%s-%d", set.Name, i)})
	}
	for i := range pods {
		from := &pods[i]
		ordinal := s.ordinal(from.Name)
		if ordinal >= len(s.pods) {
			s.departing = append(s.departing, from.Name)
		}
		if ordinal < 0 || ordinal >= len(s.pods) || from.DeletionTimestamp != nil {
			continue
		}
		p := &s.pods[ordinal]
		p.outdated = from.Labels[appsv1.StatefulSetRevisionLabel] != set.Status.UpdateRevision
		for _, c := range from.Status.Conditions {
			switch age := now.Sub(c.LastTransitionTime.Time); {
			case c.Type != corev1.PodReady:
			case c.Status == corev1.ConditionTrue:
				p.ready, p.available = true, age >= time.Duration(set.Spec.MinReadySeconds)*time.Second
			case from.Status.StartTime != nil: // if the pod was never ready, the condition is as old as the pod
				p.mayReturn = age < returnTimeout && c.LastTransitionTime.Sub(from.Status.StartTime.Time) > time.Second
			}
		}
	}
}
