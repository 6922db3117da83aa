package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// TestPeerBudget reads through a node without replicas, so all work is charged to the other nodes.
//
//tier:long
func TestPeerBudget(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const capacity = 1 << 20
		budgets := map[string]*budget.Budget{}
		for _, name := range []string{"n1", "n2", "n3"} {
			budgets[name] = budget.New(budget.Options{Bytes: capacity})
		}
		c := emptyTrio(t, Options{}, nil)
		c.adjust = func(o *Options) { o.Budget = budgets[o.Name] }
		c.engine = func(_ string, o *engine.Options) { o.PieceSeries = 100 }
		c.startAll()
		b := &model.Batch{}
		for i := range 16_000 {
			b.Add(labels.FromStrings("__name__", "wide", "id", fmt.Sprintf("%05d", i)), time.Unix(1, 0), 1)
		}
		if _, err := c.nodes["n1"].db.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		c.mustWrite("n1", 0, 1)
		c.join("n4", "n1")
		n := c.nodes["n4"].node
		selectSeries := func(ctx context.Context, metric string, limit int) (sel *model.Selection, err error) {
			if ctx, _, err = n.Sync(ctx, Wanted{Level: Linearizable, Partial: true}); err != nil {
				return nil, err
			}
			reqs := []*model.SelectRequest{everything()}
			reqs[0].Limit, reqs[0].Matchers = limit, []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", metric)}
			streams, err := n.Reader().SelectStreams(ctx, reqs, model.StreamOptions{})
			if err != nil {
				return nil, err
			}
			sel = &model.Selection{Release: streams[0].Close}
			if err := streams[0].Each(model.KeepPieces(ctx), reqs[0], func(list []model.Series) { sel.Series = append(sel.Series, list...) }); err != nil {
				sel.Close()
				return nil, err
			}
			return sel, nil
		}
		peerReads := func() (reads []budget.ReadStatus) {
			time.Sleep(time.Second)
			synctest.Wait()
			for _, b := range budgets {
				for _, r := range b.Status().Reads {
					if r.Class == budget.Peer {
						reads = append(reads, r)
					}
				}
			}
			return reads
		}

		if _, err := selectSeries(t.Context(), "wide", 0); !errors.Is(err, model.ErrLimit) || errors.Is(err, model.ErrOverloaded) {
			t.Errorf("a selection that never fits: %v", err)
		}
		sel, err := selectSeries(t.Context(), "wide", 3)
		if err != nil || len(sel.Series) < 3 || sel.Series[2].Labels().Get("id") != "00002" {
			t.Fatalf("with a limit: %v, %v", sel, err)
		}
		reads := peerReads()
		if len(reads) == 0 || reads[0].Client != "n4" || reads[0].Bytes == 0 {
			t.Fatalf("reads for the open selection: %+v", reads)
		}
		for _, b := range budgets {
			for _, r := range reads {
				b.Cancel(r.ID, model.ErrOverloaded)
			}
		}
		if reads := peerReads(); len(reads) > 0 {
			t.Errorf("reads after the eviction: %+v", reads)
		}
		if err := sel.Series[0].Read(&model.Columns{}); !errors.Is(err, model.ErrOverloaded) {
			t.Errorf("an evicted selection: %v", err)
		}
		sel.Close()

		// Rules fill one node after another. The read fails over until none is left.
		for i, name := range []string{"n1", "n2", "n3"} {
			for _, client := range []string{"a", "b"} {
				_, rule := budgets[name].Hold(t.Context(), budget.Request{Class: budget.Rule, Client: client})
				defer rule.Close()
				if err := rule.Reserve(min(capacity/2, capacity-budgets[name].Status().Bytes)); err != nil {
					t.Fatal(err)
				}
			}
			sel, err := selectSeries(t.Context(), "m", 0)
			if i < 2 && (err != nil || len(sel.Series) != 10) || i == 2 && !errors.Is(err, model.ErrOverloaded) {
				t.Fatalf("with %d full nodes: %v, %v", i+1, sel, err)
			}
			if err == nil {
				sel.Close()
			}
			if reads := peerReads(); len(reads) > 0 {
				t.Errorf("leaked reads: %+v", reads)
			}
		}
	})
}

// TestRuleReserveOnPeers reads through a node without replicas while users occupy the other nodes.
func TestRuleReserveOnPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.adjust = func(o *Options) { o.Budget = budget.New(budget.Options{Bytes: 8 << 20, Slots: 1, Queued: -1}) }
		c.startAll()
		c.mustWrite("n1", 0, 1)
		c.join("n4", "n1")
		for _, m := range c.nodes {
			m.node.Work(func(context.Context, model.Reader, []byte) ([]byte, error) { return []byte("done"), nil })
			_, read, err := m.node.opts.Budget.Admit(t.Context(), budget.Request{Class: budget.Peer, Client: "another node"})
			if err != nil {
				t.Fatal(err)
			}
			defer read.Close()
		}
		n := c.nodes["n4"].node
		r := n.Reader()
		for name, read := range map[string]func(context.Context) error{
			"select": func(ctx context.Context) error {
				sels, err := model.SelectAll(ctx, r, []*model.SelectRequest{everything()})
				if err == nil {
					defer model.CloseAll(sels)
					err = sels[0].Series[9].Read(&model.Columns{})
				}
				return err
			},
			"labels": func(ctx context.Context) error { _, err := r.LabelNames(ctx, everything()); return err },
			"fragment": func(ctx context.Context) error {
				_, err := r.Placement().Scatterer.Scatter(ctx, []byte("x"))
				return err
			},
		} {
			for ctx, want := range map[context.Context]error{t.Context(): model.ErrOverloaded, rpc.WithRule(t.Context()): nil} {
				ctx, _, err := n.Sync(ctx, Wanted{Level: Linearizable})
				if err == nil {
					err = read(ctx)
				}
				if !errors.Is(err, want) {
					t.Errorf("%s: got %v, want %v", name, err, want)
				}
			}
		}
	})
}

// TestProgressingSelectionIsNotStalled reads one series per 20 seconds from nodes that are short of memory.
//
//tier:long
func TestProgressingSelectionIsNotStalled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const capacity, series = 256 << 20, 9
		c := emptyTrio(t, Options{}, nil)
		c.adjust = func(o *Options) { o.Budget = budget.New(budget.Options{Bytes: capacity}) }
		c.engine = func(_ string, o *engine.Options) { o.Shards = 1 }
		c.startAll()
		for i := range series {
			b, ls := &model.Batch{}, labels.FromStrings("__name__", "long", "id", fmt.Sprint(i))
			b.Add(ls, time.UnixMilli(0), 1)
			for ms := range int64(reads.PageBytes / 16) { // so that each series needs a request
				b.T, b.V = append(b.T, ms+1), append(b.V, 1)
				b.Series[0].To++
			}
			if _, err := c.nodes["n1"].db.Append(t.Context(), b); err != nil {
				t.Fatal(err)
			}
		}
		c.join("n4", "n1")
		n := c.nodes["n4"].node
		ctx, _, err := n.Sync(t.Context(), Wanted{Level: Linearizable})
		if err != nil {
			t.Fatal(err)
		}
		sels, err := model.SelectAll(ctx, n.Reader(), []*model.SelectRequest{everything()})
		if err != nil || len(sels[0].Series) != series {
			t.Fatal(sels, err)
		}
		defer model.CloseAll(sels)
		for _, s := range sels[0].Series {
			time.Sleep(20 * time.Second)
			if err := s.Read(&model.Columns{}); err != nil {
				t.Fatal(err)
			}
		}
		for name, m := range c.nodes {
			b := m.node.opts.Budget
			_, rule := b.Hold(t.Context(), budget.Request{Class: budget.Rule})
			_, query := b.Hold(t.Context(), budget.Request{})
			if err := rule.Reserve(capacity / 2); err != nil {
				t.Fatal(err)
			}
			if err := query.Reserve(capacity - b.Status().Bytes + 1); !errors.Is(err, model.ErrOverloaded) || b.Status().Failures.Evicted > 0 {
				t.Errorf("%s: %v, %+v", name, err, b.Status().Failures)
			}
			rule.Close()
			query.Close()
		}
	})
}
