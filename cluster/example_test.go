package cluster_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/wal/testport"
)

// This example runs three nodes in one program. An acknowledged write is on the disks of a majority, and
// every node can read it.
func Example() {
	dir, err := os.MkdirTemp("", "strandline")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	peers := map[string]string{"n1": freeAddress(), "n2": freeAddress(), "n3": freeAddress()}

	var open errgroup.Group // a cluster forms once all its nodes are there
	var mu sync.Mutex
	dbs, nodes := map[string]*engine.DB{}, map[string]*cluster.Node{}
	for name := range peers {
		open.Go(func() error {
			var node *cluster.Node
			data := filepath.Join(dir, name)
			db, err := engine.Open(data, &engine.Options{Retention: -1, Replicate: func(r *engine.Replicas) (_ engine.Committer, err error) {
				node, err = cluster.Start(context.Background(), &cluster.Options{Name: name, Listen: peers[name], Peers: peers, Dir: data}, r)
				return node, err
			}})
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			dbs[name], nodes[name] = db, node
			return nil
		})
	}
	if err := open.Wait(); err != nil {
		log.Fatal(err)
	}
	defer func() {
		for _, db := range dbs {
			_ = db.Close()
		}
	}()

	ctx, now := context.Background(), time.UnixMilli(1_700_000_000_000)
	if err := dbs["n1"].Write(ctx, labels.FromStrings("__name__", "temperature", "room", "attic"), now, 21.5); err != nil {
		log.Fatal(err)
	}
	q, err := query.New(nodes["n3"].Reader(), nil)
	if err != nil {
		log.Fatal(err)
	}
	if ctx, _, err = nodes["n3"].Sync(ctx, cluster.Wanted{Level: cluster.Linearizable}); err != nil { // see what n1 has acknowledged
		log.Fatal(err)
	}
	res, err := q.Instant(ctx, `temperature`, now, query.QueryOptions{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(res.Value)
	// Output:
	// {__name__="temperature", room="attic"} => 21.5 @[1700000000000]
}

// freeAddress returns an unused loopback address.
func freeAddress() string {
	addr, err := testport.Next()
	if err != nil {
		log.Fatal(err)
	}
	return addr
}
