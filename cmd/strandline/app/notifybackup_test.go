package app

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

func TestGarbageCollectionNotifications(t *testing.T) {
	texts := func(o *engine.ObjectStatus) (all []string) {
		backupNotifications(o, func(text string, _ time.Time) { all = append(all, text) })
		return all
	}
	require.Empty(t, texts(nil))
	require.Empty(t, texts(&engine.ObjectStatus{}))
	require.Equal(t, []string{"Object store: garbage collection failed: access denied."}, texts(&engine.ObjectStatus{GCErr: errors.New("access denied")}))
	require.Contains(t, texts(&engine.ObjectStatus{DeletionWarning: "the tier has shrunk"})[0], "Object store: the tier has shrunk. If this server runs on a copy")
}
