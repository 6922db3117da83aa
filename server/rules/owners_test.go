package rules

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// ownedGroup returns a stored group with one rule. Without a team and a tenant, it is the operator's.
func ownedGroup(team, tenant, name, expr string) GroupSpec {
	g := GroupSpec{Name: name, File: "ns", Interval: time.Second, Rules: []Spec{{Name: name, Query: expr}}}
	if team+tenant != "" {
		g.Origin = &Origin{Kind: groupKind, Team: team, Tenant: tenant, tenant: tenant, ID: name, Owner: &auth.Owner{Author: auth.Author{Team: team}}}
		g.untrusted = true
	}
	return g
}

// TestOneOwnerCannotStarveOthers saturates the slots or the memory of reads with the rules of one team.
func TestOneOwnerCannotStarveOthers(t *testing.T) {
	const capacity = 64 << 20
	for name, c := range map[string]struct {
		tenants int   // over which the heavy groups are spread
		bytes   int64 // that each of them holds
	}{"slots": {1, 0}, "slots through many tenants": {300, 0}, "memory": {1, capacity / 5}, "memory through many tenants": {300, capacity / 9}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := budget.New(budget.Options{Bytes: capacity})
				var mu sync.Mutex
				finished := map[string]int{}
				read := func(ctx context.Context, expr string, _ time.Time) (promql.Vector, error) {
					ctx, r, err := b.Admit(ctx, budget.Request{Client: "user"})
					if err != nil {
						return nil, err
					}
					defer r.Close()
					bytes, duration := int64(capacity/16), 10*time.Millisecond
					if expr == "heavy" {
						bytes, duration = c.bytes, time.Minute
					}
					if err := r.Reserve(bytes); err != nil {
						return nil, err
					}
					select {
					case <-time.After(duration):
					case <-ctx.Done():
						return nil, context.Cause(ctx)
					}
					mu.Lock()
					defer mu.Unlock()
					finished[expr]++
					return nil, nil
				}
				data := querytest.New()
				engine, err := query.New(data, nil)
				require.NoError(t, err)
				m, err := New(&Options{Query: read, Queryable: engine.Queryable(), Appender: data, Budget: b,
					AccessOf: func(*auth.Owner) (*auth.Access, error) { return &auth.Access{}, nil }})
				require.NoError(t, err)
				defer m.Close()
				groups := []GroupSpec{ownedGroup("bank", "", "g", "team"), ownedGroup("", "", "g", "operator")}
				if c.tenants == 1 && c.bytes == 0 {
					watchdog := ownedGroup("shop", "t0", "watchdog", "same owner")
					watchdog.Rules[0].constant = true
					groups = append(groups, ownedGroup("shop", "quiet", "g", "tenant"), watchdog)
				}
				for i := range 300 {
					groups = append(groups, ownedGroup("shop", fmt.Sprint("t", i%c.tenants), fmt.Sprint("g", i), "heavy"))
				}
				m.Set(groups)
				const seconds = 20
				for range seconds {
					time.Sleep(time.Second)
					go read(t.Context(), "user", time.Time{}) // finished reports a failure
				}
				time.Sleep(time.Second / 2)
				mu.Lock()
				defer mu.Unlock()
				require.Equal(t, seconds, finished["user"], "queries of a user")
				for _, g := range groups[:len(groups)-300] {
					require.GreaterOrEqual(t, finished[g.Rules[0].Query], seconds, "evaluations of the %s", g.Rules[0].Query)
				}
			})
		})
	}
}

func TestAlertStormLeavesStateMemoryForOthers(t *testing.T) {
	const size, alert = 64 << 20, 2 << 10
	for name, tenants := range map[string]int{"one tenant": 1, "many tenants": 500} {
		pool := statepool.New(size)
		for i := range 5000 {
			storm := pool.NewCharge(fair.Of("shop", fmt.Sprint(i%tenants)))
			for storm.Bytes() < statepool.SmallState-alert && storm.Grow(alert) {
			}
		}
		used, _ := pool.Usage()
		require.Less(t, size-used, int64(size/3), "%s must have filled the pool", name)
		others := []fair.Party{fair.Of("bank", ""), fair.Of("", "a"), (&GroupSpec{}).memoryParty()}
		if tenants == 1 {
			others = append(others, fair.Of("shop", "quiet"))
		}
		for _, p := range others {
			require.True(t, pool.NewCharge(p).Grow(100*alert), "%v after a storm of %s", p, name)
		}
	}
}

func TestGroupThatWasSavedTwiceForOneTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, "groups: []", &query.Options{})
		c, store := h.catalog, h.catalog.o.Store
		c.o.TenantLabel = "tenant"
		c.SetDefaults(h.engine.Parser(), Defaults{Interval: time.Minute})
		for i, key := range []string{"stored/groups//prod/ns/g", "stored/groups///ns/g"} { // by a new node, and then by an old one
			value, err := versioned.Pack(fmt.Appendf(nil, `{"owner":{"scope":"{tenant=\"prod\"}"}}`+"\n"+`{"name":"g","rules":[{"record":"r","expr":"%d"}]}`, i))
			require.NoError(t, err)
			require.NoError(t, store.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: key, Value: value}}}))
		}
		require.Len(t, c.Groups(), 1)
		require.Equal(t, "1", c.Groups()[0].Rules[0].Query, "the later version must run")

		rc := &fasthttp.RequestCtx{}
		rc.QueryArgs().Set("tenant", "prod")
		collection, err := c.For(rc, groupKind)
		require.NoError(t, err)
		require.NoError(t, collection.Delete("ns/g", ""))
		require.Empty(t, c.Groups(), "the earlier version must not return")
	})
}

func TestGroupVersionIsThatOfEarlierReleases(t *testing.T) {
	g := ownedGroup("shop", "", "g", "up")
	g.Origin.Owner.Scope = `{a="1"}`
	before := versions([]GroupSpec{g})
	g.Origin.Owner.Basis = "team"
	require.Equal(t, before, versions([]GroupSpec{g}), "earlier releases do not know the field")
}
