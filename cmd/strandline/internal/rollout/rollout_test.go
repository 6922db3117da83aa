package rollout

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsclient "k8s.io/client-go/kubernetes/typed/apps/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/strandline-db/strandline/cluster"
)

// scaledDown is both APIs after a scale-down to three pods. The cluster rejects every change.
type scaledDown struct {
	coreclient.CoreV1Interface
	status *cluster.Status
	claims *fakeClaims
}

type (
	fakeSets struct {
		appsclient.StatefulSetInterface
	}
	fakePods   struct{ coreclient.PodInterface }
	fakeClaims struct {
		coreclient.PersistentVolumeClaimInterface
		owner   string
		deleted []string
	}
)

func (f *scaledDown) Status(context.Context) (*cluster.Status, error)   { return f.status, nil }
func (*scaledDown) Change(context.Context, string, string) error        { return errors.New("no response") }
func (*scaledDown) StatefulSets(string) appsclient.StatefulSetInterface { return fakeSets{} }
func (*scaledDown) Pods(string) coreclient.PodInterface                 { return fakePods{} }
func (f *scaledDown) PersistentVolumeClaims(string) coreclient.PersistentVolumeClaimInterface {
	return f.claims
}

func (fakeSets) Get(_ context.Context, name string, _ metav1.GetOptions) (*appsv1.StatefulSet, error) {
	return &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: appsv1.StatefulSetSpec{
		Replicas: new(int32(3)), Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": name}},
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}}},
	}}, nil
}

func (fakePods) List(context.Context, metav1.ListOptions) (*corev1.PodList, error) {
	return &corev1.PodList{}, nil
}

func (f *fakeClaims) Get(_ context.Context, name string, _ metav1.GetOptions) (*corev1.PersistentVolumeClaim, error) {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": f.owner}}}, nil
}

func (f *fakeClaims) Delete(_ context.Context, name string, _ metav1.DeleteOptions) error {
	f.deleted = append(f.deleted, name)
	return nil
}

func TestVolumeIsDeletedOnlyAfterRemoval(t *testing.T) {
	for owner, want := range map[string][]string{"s": {"data-s-3"}, "another": nil} {
		s := healthy(4, false)
		s.drained(3)
		f := &scaledDown{status: s.status, claims: &fakeClaims{owner: owner}}
		r := &Rollout{Apps: f, Core: f, StatefulSet: "s", Cluster: f, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}
		for range 2 {
			_, err := r.advance(t.Context(), planRollout)
			require.ErrorContains(t, err, "no response")
		}
		require.Empty(t, f.claims.deleted)

		f.status = healthy(3, false).status // the request has taken effect
		for _, action := range []action{discard, wait} {
			next, err := r.advance(t.Context(), planRollout)
			require.NoError(t, err)
			require.Equal(t, action, next.action)
		}
		require.Equal(t, want, f.claims.deleted)
	}
}

// failingCluster is a cluster whose status fails with the result of a function.
type failingCluster struct {
	Cluster
	fail func(context.Context) error
}

func (c failingCluster) Status(ctx context.Context) (*cluster.Status, error) { return nil, c.fail(ctx) }

func TestOnlySilenceEndsTheRun(t *testing.T) {
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	reject := func(context.Context) error { return errors.New("connection refused") }
	for want, fail := range map[string]func(context.Context) error{"no response from http://s for 5m0s": hang, "context canceled": reject} {
		synctest.Test(t, func(t *testing.T) {
			f := &scaledDown{}
			r := &Rollout{Apps: f, Core: f, StatefulSet: "s", Cluster: failingCluster{fail: fail}, Server: "http://s",
				Timeout: 30 * time.Second, Logger: slog.New(slog.DiscardHandler)}
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(time.Hour, cancel).Stop()
			require.ErrorContains(t, r.Drain(ctx, 2), want)
		})
	}
}
