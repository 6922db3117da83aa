package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
)

// TestRemoteReadsOfTieredBlocks queries a node that holds no shards, with and without push-down.
func TestRemoteReadsOfTieredBlocks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		exprs := []string{`quantile_over_time(0.5, {__name__=~".+"}[1m])`, `sum(quantile_over_time(0.5, {__name__=~".+"}[1m]))`}
		for _, expr := range exprs {
			c := newTierTrio(t, Options{TrailingLogs: 1})
			want, _, err := c.ask(c.working()["n1"], "n1", Wanted{Level: Linearizable}, expr, 300)
			if err != nil || want == "" {
				t.Fatalf("%s returned %q, %v", expr, want, err)
			}
			c.awaitTier(1, 1, "n1", "n2", "n3")
			c.join("n4", "n1")
			c.working()
			q, err := query.New(c.nodes["n4"].node.Reader(), &query.Options{MaxConcurrent: 1})
			if err != nil {
				t.Fatal(err)
			}
			run := func(ctx context.Context) (string, *query.Trace, error) {
				ctx, _, err := c.nodes["n4"].node.Sync(ctx, Wanted{Level: Linearizable})
				if err != nil {
					return "", nil, err
				}
				res, err := q.Range(ctx, expr, time.Unix(0, 0), time.Unix(300, 0), 5*time.Second, query.QueryOptions{Trace: true})
				if err != nil {
					return "", nil, err
				}
				defer res.Close()
				return res.String(), res.Trace, nil
			}

			c.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
				return objstoretest.Fault{Err: objstore.ErrNotFound}
			})
			if _, _, err := run(t.Context()); !errors.Is(err, model.ErrObjectStore) || query.KindOf(err) != query.Unavailable || !strings.Contains(err.Error(), "lifecycle rule") {
				t.Errorf("%s with a missing object: %v", expr, err)
			}
			partial := model.AllowOmissions(t.Context())
			if got, _, err := run(partial); err != nil || got != "" || !strings.Contains(strings.Join(reads.Warnings(partial), ""), "lifecycle rule") {
				t.Errorf("%s with partial results: %q, %v, warnings %q", expr, got, err, reads.Warnings(partial))
			}

			c.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
				res, err := q.Instant(t.Context(), "1", time.Unix(0, 0), query.QueryOptions{Timeout: 30 * time.Second})
				if err != nil {
					t.Errorf("%s holds the only query slot while another node waits for the store: %v", expr, err)
				} else {
					res.Close()
				}
				return objstoretest.Fault{}
			})
			got, trace, err := run(t.Context())
			if err != nil || got != want {
				t.Fatalf("%s returned %q, %v; want %q", expr, got, err, want)
			}
			if trace.ObjectRequests != 1 || trace.ObjectBytes == 0 {
				t.Errorf("%s: the trace has %d requests and %d bytes", expr, trace.ObjectRequests, trace.ObjectBytes)
			}
			for _, stage := range trace.Parts {
				if stage.Name == "push down aggregations" && len(stage.Parts) > 0 && stage.Parts[0].Note != "" {
					t.Errorf("%s %s", expr, stage.Parts[0].Note)
				}
			}
		}
	})
}
