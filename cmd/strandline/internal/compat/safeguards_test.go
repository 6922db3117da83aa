package compat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/embedded"
	"github.com/strandline-db/strandline/engine"
)

func TestEngineConfirmRetention(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	require.NoError(t, db.SetRetention(t.Context(), engine.RetentionSettings{Retention: day}))
	require.EqualValues(t, 2, db.Stats().Withheld.Samples)

	require.NoError(t, db.ConfirmRetention(t.Context()))
	await(t, "the deletion", func() bool { return len(rooms(t, db)) == 0 })
	require.Equal(t, day, db.Retention().Retention)
}

// TestEmbeddedConfirmRetention opens a directory again with a retention that deletes its only sample.
func TestEmbeddedConfirmRetention(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db := openEmbedded(t, dir, nil)
	require.NoError(t, db.Write(t.Context(), embedded.Sample{Name: "temperature", Time: time.Now().Add(-10 * day), Value: 21.5}))
	require.NoError(t, db.Close())

	db = openEmbedded(t, dir, &embedded.Options{Retention: day})
	countSamples := func() int {
		samples, err := db.Query(t.Context(), "temperature[30d]", time.Now())
		require.NoError(t, err)
		return len(samples)
	}
	require.Equal(t, 1, countSamples())

	require.NoError(t, db.ConfirmRetention(t.Context()))
	await(t, "the deletion", func() bool { return countSamples() == 0 })
}

// TestEmbeddedRejectsCollision writes two samples of one series without a time.
func TestEmbeddedRejectsCollision(t *testing.T) {
	t.Parallel()
	db := openEmbedded(t, t.TempDir(), nil)
	err := db.Write(t.Context(), embedded.Sample{Name: "events", Value: 1}, embedded.Sample{Name: "events", Value: 2})
	require.ErrorIs(t, err, embedded.ErrRejected)
}
