package app

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/embedded"
	"github.com/strandline-db/strandline/wal/testport"
)

// TestEmbeddedDirectoryBecomesACluster follows a user who outgrows package embedded.
//
//tier:long
func TestEmbeddedDirectoryBecomesACluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := embedded.Open(dir, &embedded.Options{Retention: 1000 * time.Hour})
	require.NoError(t, err)
	require.NoError(t, db.Write(t.Context(), embedded.Sample{Name: "temperature", Value: 21.5}))
	require.NoError(t, db.Close())

	for _, flags := range [][]string{nil, {"cluster-node", "n1", "cluster-peers", "n1=" + testport.Addr(t)}} {
		addr, stop := runServer(t, testConfig(t, dir, flags...))
		f := &fixture{t: t, url: "http://" + addr}
		f.await("/api/v1/query?query=last_over_time(temperature[1h])", `"21.5"`)
		f.await("/api/v1/status/flags", `"retention":"41d16h"`)
		require.NoError(t, stop())

		db, err = embedded.Open(dir, nil)
		if isCluster := flags != nil; isCluster {
			require.ErrorContains(t, err, "belongs to a cluster node")
			continue
		}
		require.NoError(t, err)
		require.NoError(t, db.Close())
	}
}
