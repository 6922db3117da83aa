package metastore

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

// describe appends an entry of an owner, and reports whether it was stored.
func describe(t *testing.T, m *Store, o metaowner.Owner, metric, kind, help string) bool {
	changed, invalid, reserved := m.Reserve([]model.Metadata{{Metric: metric + o.Suffix(), Type: kind, Help: help}}, slog.New(slog.DiscardHandler))
	defer m.Release(reserved)
	require.Empty(t, invalid)

	m.apply(&change{metadata: changed})
	return len(changed) > 0
}

func openInMemory(t *testing.T) *Store {
	m, err := Open(vfs.NewMem(), "/")
	require.NoError(t, err)
	return m
}

func TestReportedDependsOnClient(t *testing.T) {
	m := openInMemory(t)
	shop, bank := metaowner.Owner{Team: "shop"}, metaowner.Owner{Team: "bank"}
	describe(t, m, metaowner.Owner{}, "cpu", "counter", "shared")
	describe(t, m, shop, "cpu", "gauge", "shop")
	describe(t, m, bank, "cpu_total", "gauge", "bank")
	describe(t, m, shop, "orders", "counter", "shop")
	describe(t, m, bank, "orders", "gauge", "bank")
	describe(t, m, shop, "sent", temporality.DeltaType, "shop")
	describe(t, m, metaowner.Owner{}, "sent", temporality.DeltaType, "")
	describe(t, m, metaowner.Owner{Tenant: "a"}, "up", "gauge", "a")
	describe(t, m, metaowner.Owner{Team: "shop", Tenant: "b"}, "up", "counter", "shop in b")

	for _, c := range []struct {
		client metaowner.Client
		want   string
	}{
		{metaowner.Client{}, "[{cpu counter shared } {orders unknown bank } {sent unknown shop } {up gauge a }]"},
		{metaowner.Client{Team: "shop"}, "[{cpu gauge shop } {orders counter shop } {sent unknown shop } {up counter shop in b }]"},
		{metaowner.Client{Team: "bank"}, "[{cpu counter shared } {cpu_total gauge bank } {orders gauge bank } {sent unknown  }]"},
		{metaowner.Client{Tenants: []string{"a"}}, "[{cpu counter shared } {sent unknown  } {up gauge a }]"},
		{metaowner.Client{Tenants: []string{"b"}}, "[{cpu counter shared } {sent unknown  } {up counter shop in b }]"},
		{metaowner.Client{Team: "shop", Tenants: []string{"a"}}, "[{cpu gauge shop } {orders counter shop } {sent unknown shop } {up gauge a }]"},
	} {
		require.Equal(t, c.want, fmt.Sprint(m.Reported("", c.client)), "%+v", c.client)
	}

	stolen := "sent" + shop.Suffix()
	for _, key := range []string{"sent", stolen, temporality.DeltaKey(stolen), temporality.DeltaKey(stolen + bank.Suffix()), temporality.DeltaKey(""), metaowner.OwnedKey} {
		require.NotContains(t, fmt.Sprint(m.Reported(key, metaowner.Client{Team: "bank"})), "shop", key)
	}

	require.NoError(t, m.Install(&Image{}))
	require.Empty(t, m.mu.owners)
	require.Empty(t, m.mu.accountBytes)
	require.Zero(t, m.mu.ownedBytes)
}

func TestOwnersCannotCrowdOutOthers(t *testing.T) {
	m := openInMemory(t)
	help := strings.Repeat("h", 60_000)
	fill := func(ownerOf func(i int) metaowner.Owner) (mebibytes float64) {
		before := m.mu.bytes
		for i := 0; describe(t, m, ownerOf(i), fmt.Sprint("m", i), "gauge", help); {
			i++
		}
		return float64(m.mu.bytes-before) / (1 << 20)
	}

	require.InDelta(t, 16, fill(func(i int) metaowner.Owner { return metaowner.Owner{Team: "shop", Tenant: fmt.Sprint(i)} }), 0.1)
	require.InDelta(t, 8, fill(func(int) metaowner.Owner { return metaowner.Owner{Team: "bank"} }), 0.1)
	require.True(t, describe(t, m, metaowner.Owner{Team: "third"}, "m", "gauge", "Help."))
	require.InDelta(t, 8, fill(func(int) metaowner.Owner { return metaowner.Owner{} }), 0.2)
}
