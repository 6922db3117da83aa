package kube

import (
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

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
