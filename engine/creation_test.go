package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCreationLevel(t *testing.T) {
	levelAfterOpen := func(dir string, o Options) int {
		o.Shards = 1
		o.MinFreeBytes = -1
		db, err := Open(dir, &o)
		require.NoError(t, err)
		defer func() { require.NoError(t, db.Close()) }()
		return CreationLevel(db)
	}
	created := t.TempDir()
	require.Equal(t, LevelNewest, levelAfterOpen(created, Options{RecordCreation: true}))
	require.Equal(t, LevelNewest, levelAfterOpen(created, Options{RecordCreation: true}), "after a restart")

	existing := t.TempDir()
	require.Equal(t, 0, levelAfterOpen(existing, Options{}))
	require.Equal(t, 0, levelAfterOpen(existing, Options{RecordCreation: true}), "an existing store")
}

func TestCreationDefaults(t *testing.T) {
	defaultsAfterOpen := func(dir string, o Options) int {
		o.Shards = 1
		o.MinFreeBytes = -1
		db, err := Open(dir, &o)
		require.NoError(t, err)
		defer func() { require.NoError(t, db.Close()) }()
		return CreationDefaults(db)
	}
	require.Equal(t, DefaultsLabels, defaultsAfterOpen(t.TempDir(), Options{RecordCreation: true}))
}
