package app

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/metaowner"
)

func (m member) describe(metric, kind, help string) {
	m.t.Helper()
	m.write(fmt.Sprintf("# TYPE %s %s\n# HELP %[1]s %[3]s\n%[1]s 1", metric, kind, help))
}

// requireMetadata requires that each endpoint reports only the given metadata of a metric.
func (m member) requireMetadata(metric, kind, help string) {
	m.t.Helper()
	want := fmt.Sprintf(`%q:[{"type":%q,"unit":"","help":%q}]`, metric, kind, help)
	require.Contains(m.t, m.get("/api/v1/metadata"), want, m.token)
	require.Contains(m.t, m.get("/api/v1/metadata?metric="+metric), want, m.token)
	require.Contains(m.t, m.get("/api/v1/search/metric_names?include_metadata=true"), fmt.Sprintf(`"name":%q,"type":%q,"help":%q`, metric, kind, help), m.token)
}

func TestMetadataBelongsToItsWriter(t *testing.T) {
	c := startCompany(t, `tenant-label: tenant
teams: [{name: shop, scope: ['{ns="shop"}'], also-reads: ['{job="node"}']}, {name: bank, scope: ['{ns="bank"}']}]
tokens:
`+token("shop", "admin", "team: shop")+token("shop-agent", "write", "team: shop")+token("bank", "admin", "team: bank")+
		token("scoped", "admin", `scope: ['{ns="other"}']`)+token("of-a", "admin", `scope: ['{tenant="a"}']`))
	admin, shop := c.as("admin"), c.as("shop")

	admin.write("# TYPE load gauge", "# HELP load Shared.", `load{job="node"} 1`)
	shop.requireMetadata("load", "gauge", "Shared.")

	writers := []member{shop, c.as("bank"), c.as("scoped"), admin.in("a"), admin.in("b")}
	for i, w := range writers {
		w.describe("load", "counter", fmt.Sprint("Private ", i))
	}
	for i, w := range writers {
		w.requireMetadata("load", "counter", fmt.Sprint("Private ", i))
	}
	admin.requireMetadata("load", "gauge", "Shared.")
	c.as("of-a").requireMetadata("load", "counter", "Private 3")
	require.NotContains(t, c.as("of-a").in("a|b").get("/api/v1/metadata?metric=load"), "Private 4")

	c.as("shop-agent").describe("orders", "counter", "Secret.")
	shop.requireMetadata("orders", "counter", "Secret.")
	admin.requireMetadata("orders", "counter", "Secret.")
	for _, other := range writers[1:] {
		other.write("orders 1")
		for _, metric := range []string{"", "orders", "orders (owner shop/)", "orders (delta temporality)", metaowner.OwnedKey} {
			require.NotContains(t, other.get("/api/v1/metadata?metric="+url.QueryEscape(metric)), "Secret")
		}
		other.write(`# HELP "orders (owner shop/)" Forged.`, `{"orders (owner shop/)"} 1`)
	}
	shop.requireMetadata("orders", "counter", "Secret.")
}

//tier:long
func TestForwardedMetadataKeepsItsOwner(t *testing.T) {
	const tenants = "tenant-label: tenant\n"
	for _, message := range []string{"prometheus.WriteRequest", "io.prometheus.write.v2.Request"} {
		receiver := startCompany(t, tenants+"tokens:\n")
		file := filepath.Join(t.TempDir(), "prometheus.yml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `remote_write: [{url: "%s/api/v1/write", protobuf_message: %s,
  authorization: {credentials: admin}, metadata_config: {send_interval: 100ms}}]`, receiver.urls[0], message), 0o600))
		sender := startCompany(t, fmt.Sprintf("%sconfig.file: %s\nremote-write: true\ntokens:\n", tenants, file))

		sender.until("the metadata to arrive", func() (bool, any) { // A destination gets only the samples after its start.
			sender.as("admin").in("a").describe("orders", "counter", "Secret.")
			text := receiver.as("admin").in("a").get("/api/v1/metadata")
			return strings.Contains(text, "Secret."), text
		})

		b := receiver.as("admin").in("b")
		b.write("orders 1")
		require.NotContains(t, b.get("/api/v1/metadata"), "Secret.")
	}
}

//tier:long
func TestStandbyKeepsOwnersOfMetadata(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "tenant-label", "tenant")
	c := &company{t: t, urls: []string{p.first.start().url}}
	a, b := c.as(fixtureToken).in("a"), c.as(fixtureToken).in("b")
	a.describe("orders", "counter", "Secret.")
	b.write("orders 1")

	c.urls = append(c.urls, p.second.start().url)
	p.first.awaitCopy(p.second)
	a.on(1).await("/api/v1/metadata", "Secret.")
	require.NotContains(t, b.on(1).get("/api/v1/metadata"), "Secret.")
}
