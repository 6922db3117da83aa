package kube

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/strandline-db/strandline/server/config"
)

func TestPendingSources(t *testing.T) {
	s := &store{kind: kindRule, namespace: "shop"}
	w := &Watcher{settings: &config.Kubernetes{}, stores: []*store{s}}
	pending := func() []Pending {
		_, list := w.translate(t.Context(), &references{})
		return list
	}
	const source = "the list of PrometheusRule objects in shop"
	require.Equal(t, []Pending{{Source: source}}, pending())
	s.report(apierrors.NewForbidden(schema.GroupResource{}, "", nil))
	require.Equal(t, []Pending{{Source: source, Failed: true}}, pending())
	require.NoError(t, s.Replace(nil, ""))
	require.Empty(t, pending())
	s.report(apierrors.NewServiceUnavailable(""))
	require.Empty(t, pending(), "the objects remain during an outage")

	w.stores[0] = &store{kind: kindProbe}
	w.stores[0].report(apierrors.NewNotFound(schema.GroupResource{}, ""))
	require.Empty(t, pending(), "the definitions are optional")
}

func TestOnlyTemporaryFailureOfReferenceIsPending(t *testing.T) {
	for err, want := range map[error]bool{
		context.DeadlineExceeded:                                true,
		apierrors.NewTooManyRequests("", 1):                     true,
		apierrors.NewNotFound(schema.GroupResource{}, ""):       false,
		apierrors.NewForbidden(schema.GroupResource{}, "", nil): false,
	} {
		refs := &references{get: func(context.Context, ID) (map[string]string, error) { return nil, err }}
		refs.startRound()
		_, got := refs.read(t.Context(), ID{}, time.Now())
		require.Equal(t, err, got)
		require.Equal(t, want, refs.unavailable(), err)
	}
}

func TestMissingDefinition(t *testing.T) {
	s, missing := &store{kind: kindRule}, apierrors.NewNotFound(schema.GroupResource{}, "")
	w := &Watcher{stores: []*store{s, s}}
	s.report(missing)
	require.Empty(t, w.Problems(), "the definitions are optional")

	object := &unstructured.Unstructured{}
	require.NoError(t, s.Replace([]any{object}, ""))
	s.report(missing)
	require.Len(t, s.mu.specs, 1, "only a successful request removes objects")
	require.NoError(t, s.Delete(object))
	s.report(missing)
	require.Len(t, w.Problems(), 1)
	require.Contains(t, w.Problems()[0].Text, "definition was deleted")

	s.report(nil)
	require.Empty(t, w.Problems())
}
