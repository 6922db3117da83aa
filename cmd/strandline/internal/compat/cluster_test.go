package compat_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/wal/testport"
)

// member is one node of a cluster.
type member struct {
	db   *engine.DB
	node *cluster.Node
}

func (m *member) open(dir, name string, peers map[string]string) (err error) {
	replicate := func(r *engine.Replicas) (_ engine.Committer, err error) {
		m.node, err = cluster.Start(context.Background(), &cluster.Options{Name: name, Listen: peers[name], Peers: peers, Dir: dir}, r)
		return m.node, err
	}
	m.db, err = engine.Open(dir, &engine.Options{Retention: -1, Replicate: replicate})
	return err
}

// TestCluster runs three nodes, and reads from one what another has acknowledged.
func TestCluster(t *testing.T) {
	t.Parallel()
	names := []string{"n1", "n2", "n3"}
	peers := map[string]string{}
	for _, name := range names {
		addr, err := testport.Next()
		require.NoError(t, err)
		peers[name] = addr
	}

	// Each node waits for the others.
	dir := t.TempDir()
	members := make([]member, len(names))
	errs := make([]error, len(names))
	var opening sync.WaitGroup
	for i, name := range names {
		opening.Go(func() { errs[i] = members[i].open(filepath.Join(dir, name), name, peers) })
	}
	opening.Wait()
	require.NoError(t, errors.Join(errs...))
	for _, m := range members {
		defer m.db.Close()
	}

	at := time.Unix(measuredAt, 0)
	require.NoError(t, members[0].db.Write(t.Context(), temperature("attic"), at, 21.5))

	q, err := query.New(members[2].node.Reader(), nil)
	require.NoError(t, err)
	ctx, _, err := members[2].node.Sync(t.Context(), cluster.Wanted{Level: cluster.Linearizable})
	require.NoError(t, err)
	res, err := q.Instant(ctx, "temperature", at, query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	require.Equal(t, `{__name__="temperature", room="attic"} => 21.5 @[1700000000000]`, res.Value.String())
}
