package kube

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

func TestReferences(t *testing.T) {
	var (
		value    = "old"
		failure  error
		requests int
		now      = time.Unix(1, 0)
	)
	r := &references{get: func(context.Context, ID) (map[string]string, error) {
		if requests++; failure != nil {
			return nil, failure
		}
		return map[string]string{"key": value}, nil
	}}
	// round reads two Secrets after a pause, and returns the value or the error of the second.
	round := func(pause time.Duration) string {
		now, requests = now.Add(pause), 0
		r.startRound()
		_, _ = r.read(t.Context(), ID{kindSecret, "a", "first"}, now)
		data, err := r.read(t.Context(), ID{kindSecret, "a", "second"}, now)
		if err != nil {
			return err.Error()
		}
		return data["key"]
	}
	require.Equal(t, "old", round(0))
	value = "new"
	require.Equal(t, "old", round(retryInterval))
	require.Zero(t, requests)
	require.Equal(t, "new", round(referenceLifetime))

	failure = errors.New("connection refused")
	require.Equal(t, "new", round(referenceLifetime), "an outage must not stop jobs")
	require.Equal(t, 1, requests, "each request could wait for its timeout")

	failure = apierrors.NewForbidden(schema.GroupResource{Resource: "secrets"}, "first", errors.New("no role"))
	require.Equal(t, "new", round(retryInterval), "a lost permission must not stop jobs")
	require.ErrorContains(t, r.outdated, "cannot read Secret a/first, so its last value is used")

	failure = apierrors.NewInternalError(errors.New("cannot decrypt"))
	require.Equal(t, "new", round(retryInterval))
	require.Equal(t, 2, requests, "an error for one Secret must not affect the other")

	failure = apierrors.NewNotFound(schema.GroupResource{Resource: "secrets"}, "second")
	require.Equal(t, `secrets "second" not found`, round(retryInterval))
	failure = nil
	require.Equal(t, "new", round(retryInterval))
	require.NoError(t, r.outdated)

	r.startRound()
	r.startRound()
	require.Empty(t, r.previous, "unused Secrets are dropped")
}
