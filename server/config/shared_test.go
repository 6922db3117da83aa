package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"
)

// perNodeSettings returns the settings that may differ between the nodes of a cluster, by the reason.
func perNodeSettings() map[string]string {
	return map[string]string{
		"identity and placement":           "listen external-url cluster-node cluster-listen cluster-advertise cluster-zone cluster-weight",
		"used only to bootstrap or join":   "shards cluster-expected-nodes cluster-peers cluster-join cluster-without cluster-founding cluster-idle-when-removed",
		"used only for an empty directory": "restore-from restore-store-id restore-time restore-replaces restore-allow-missing",
		"one node holds the whole cluster": "max-feature-level",
		"local files and tiers":            "data retention-disk-percent dashboards embedded-files audit-log warm-dir cold-dir warm-after cold-after backup-dir backup-schedule backup-rate backup-keep",
		"the node's listeners":             "insecure tls-cert tls-key tls-client-ca hosts cors-origin live-origins live-client-origins live-compression cluster-tls-cert cluster-tls-key cluster-tls-ca cluster-insecure",
		"how files are watched":            "config.auto-reload config.auto-reload-interval",
		"diagnostics":                      "log-level traces-url traces-ratio standby-allowed-differences",
		"how the node connects to a service": `standby-token-file standby-tls-ca
			alert-webhook-secret-file alertmanager-password-file kafka-tls kafka-tls-ca kafka-tls-cert kafka-tls-key kafka-sasl-mechanism
			kafka-sasl-user kafka-sasl-password-file object-store-endpoint object-store-region object-store-addressing-style
			object-store-instance-credentials kubernetes-kubeconfig kubernetes-kubelet-insecure-tls`,
		"resources and timeouts": `max-connections auto-gomemlimit-ratio auto-gomaxprocs write-relabel-cache-bytes flush-interval head-bytes series-idle-after
			index-cache-bytes scrape-memory-bytes scrub-rate min-free-bytes object-store-cache-bytes query-timeout query-max-samples query-max-series
			query-max-concurrent query-max-response-bytes query-cache-bytes live-max-connections live-max-subscriptions live-max-series
			live-max-queries live-max-backfill live-max-message-bytes live-delay live-horizon live-write-timeout dashboard-max-metrics
			dashboard-max-series dashboard-max-response-bytes dashboard-cache-life dashboard-cache-bytes cluster-commit-timeout
			cluster-heal-rate cluster-fetch-rate`,
	}
}

func loadShared(t *testing.T, file string) map[string]SharedValue {
	t.Helper()
	c, err := Load([]byte(file), nil)
	require.NoError(t, err, file)
	return c.Shared(nil, nil)
}

func TestEverySettingIsClassified(t *testing.T) {
	classified := slices.Collect(maps.Keys(loadShared(t, "")))
	for _, names := range perNodeSettings() {
		classified = append(classified, strings.Fields(names)...)
	}
	var all []string
	for _, s := range Settings() {
		all = append(all, s.Name)
	}
	require.ElementsMatch(t, all, classified, "add each setting either to Config.Shared or to perNodeSettings")
}

// TestSharedValues checks for each shared setting that its spelling is ignored, and that a change affects
// that setting and no other.
func TestSharedValues(t *testing.T) {
	hash := func(password string) string {
		b, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		require.NoError(t, err)
		return string(b)
	}
	user := func(name, hash string) string {
		return fmt.Sprintf("{name: %s, role: read, password-hash: %q}", name, hash)
	}
	token := func(digit string) string { return "[{name: t, role: read, sha256: " + strings.Repeat(digit, 64) + "}]" }
	a, b := user("a", hash("a")), user("b", hash("b"))
	const kafka, store = "kafka-brokers: a:1\n", "object-store-url: s3://b\n"
	const groupA, groupB = "{group: a, role: read}", "{group: b, role: read}"
	provider := func(audiences, mappings string) string {
		return "[{issuer: 'https://a', audiences: [" + audiences + "], mappings: [" + mappings + "]}]"
	}
	tests := map[string]struct{ value, same, other, summary, context string }{
		"teams":          {"[{name: a}, {name: b}]", "[{name: b}, {name: a}]", `[{name: a}, {name: b, scope: ['{a="1"}']}]`, "2 teams", "tokens: " + token("1") + "\n"},
		"users":          {"[" + a + "," + b + "]", "[" + b + "," + a + "]", "[" + a + "," + user("b", hash("c")) + "]", "2 users", ""},
		"tokens":         {token("a"), token("A"), token("b"), "1 token", ""},
		"max-body-bytes": {"1024KB", "1Mi", "1048577", "1MiB", ""},
		"otlp": {"{promote_resource_attributes: [b, a]}", "{promote_resource_attributes: [a, b], promote_scope_metadata: false}",
			"{promote_scope_metadata: true}", "promote_resource_attributes=[a b]", ""},
		"otlp-resource-attributes": {"b,a", "[a, b, a]", "a", "a,b", ""},
		"otlp-identify-resources":  {"true", "TRUE", "auto", "true", ""},
		"influx-bucket-label":      {"true", "TRUE", "false", "true", ""},
		"influx-value-suffix":      {"true", "TRUE", "false", "true", ""},
		"self-scrape-interval":     {"0", "0s", "1s", "0s", ""},
		"scrape":                   {"b:1,a:1", "[a:1, b:1]", "a:1", "a:1,b:1", ""},
		"kafka-brokers":            {"b:1,a:1", "a:1,b:1", "a:1", "a:1,b:1", "kafka-topics: a=otlp\n"},
		"kafka-topics":             {"b=otlp,a=influx", "{a: INFLUX, b: otlp}", "a=otlp,b=otlp", "a=influx,b=otlp", kafka},
		"kafka-group":              {"a", "'a'", "b", "a", ""},
		"kafka-influx-precision":   {"ms", "MS", "s", "ms", ""},
		"write-relabel-configs": {"[{target_label: a}, {target_label: b}]", "[{target_label: a, action: Replace, regex: (.*), source_labels: []}, {target_label: b}]",
			"[{target_label: b}, {target_label: a}]", "2 rules", ""},
		"max-series":            {"auto", "'auto'", "10000000", "auto", ""},
		"max-series-per-metric": {"5", "05", "6", "5", ""},
		"series-limits":         {`[{selector: 'm{a="b"}', series: 1}]`, `[{selector: '{__name__="m", a="b"}', series: 1}]`, `[{selector: 'm{a="b"}', series: 2}]`, "1 limit", ""},
		"tenant-label":          {"a", "'a'", "b", "a", ""},
		"tenant-limits":         {"[{tenant: a, max-samples: 5}]", "[{max-samples: 5.0, tenant: a}]", "[{tenant: a, max-series: 5}]", "1 tenant", "tenant-label: t\n"},
		"max-future":            {"60s", "1m", "0", "1m", ""},
		"retention":             {"365d", "1y", "0", "1y", ""},
		"retention-rules": {"[{match: a, keep: 1y}, {match: b, keep: 0}]", `[{keep: 365d, match: '{__name__="a"}'}, {match: b, keep: 0s}]`,
			"[{match: b, keep: 0}, {match: a, keep: 1y}]", "2 rules", ""},
		"retention-bytes":            {"1024GB", "1TiB", "0", "1TiB", ""},
		"object-store-url":           {"s3://b/p/", "s3://b/p", "s3://b/q", "s3://b/p", ""},
		"object-store-backup-keep":   {"24h", "1d", "0", "1d", store},
		"object-store-tier-after":    {"60d", "1440h", "0", "60d", store},
		"object-store-encryption":    {"sse-s3", "'sse-s3'", "sse-kms", "sse-s3", store},
		"object-store-kms-key-id":    {"a", "'a'", "b", "a", store + "object-store-encryption: sse-kms\n"},
		"object-store-storage-class": {"STANDARD_IA", "'STANDARD_IA'", "ONEZONE_IA", "STANDARD_IA", store},
		"query-lookback-delta":       {"60s", "1m", "2m", "1m", ""},
		"promql-features":            {"promql-experimental-functions", "[promql-experimental-functions]", "[]", "promql-experimental-functions", ""},
		"replica-label":              {"''", "~", "a", "not set", ""},
		"consistency":                {"LEADER", "leader", "stale", "leader", ""},
		"self-alerts":                {"true", "TRUE", "false", "true", ""},
		"slo": {"[{name: a, target: 99, error-ratio: 'avg(rate(m[$window]))'}]", "[{name: a, window: 30d, target: 99.0, error-ratio: 'avg ( rate(m[$window]) )'}]",
			"[{name: a, target: 99, error-ratio: 'max(rate(m[$window]))'}]", "1 SLO", ""},
		"rule-interval":           {"60s", "1m", "2m", "1m", ""},
		"rule-repair-window":      {"60s", "1m", "2m", "1m", ""},
		"rule-query-offset":       {"60s", "1m", "2m", "1m", ""},
		"external-labels":         {"b=1,a=2", "{a: 2, b: 1}", "a=1,b=2", "a=2,b=1", ""},
		"alertmanagers":           {"http://b/,http://a", "http://a,http://b", "http://a", "http://a,http://b", ""},
		"standby-at":              {"http://a", "http://a/", "http://b", "http://a", ""},
		"standby-of":              {"http://a", "http://a/", "http://b", "http://a", ""},
		"alertmanager-user":       {"a", "'a'", "b", "a", "alertmanager-password-file: f\n"},
		"alert-webhook":           {"https://a/secret", "'https://a/secret'", "https://a/other", "https://a:443", ""},
		"alert-resend-delay":      {"60s", "1m", "2m", "1m", ""},
		"alert-outage-tolerance":  {"60s", "1m", "2m", "1m", ""},
		"alert-grace-period":      {"60s", "1m", "2m", "1m", ""},
		"alert-max-subscriptions": {"5", "05", "6", "5", ""},
		"webhook-allow":           {"10.2.0.0/16,10.1.0.0/16", "10.1.0.0/16,10.2.0.0/16", "10.1.0.0/16", "10.1.0.0/16,10.2.0.0/16", ""},
		"cluster-heartbeat":       {"1000ms", "1s", "2s", "1s", ""},
		"cluster-heal-after":      {"60m", "1h", "0", "1h", ""},
		"cluster-auto-add":        {"true", "TRUE", "false", "true", ""},
		"isolated":                {"true", "TRUE", "false", "true", "self-scrape-interval: 0\n"},

		"oidc-providers":      {provider("a, b", groupA+","+groupB), provider("b, a", groupA+","+groupB), provider("a, b", groupB+","+groupA), "1 provider", ""},
		"client-certificates": {"[" + groupA + "]", "[{role: READ, group: a}]", "[" + groupB + "]", "1 mapping", "tls-cert: c\ntls-key: k\ntls-client-ca: ca\n"},
		"session-length":      {"60m", "1h", "2h", "1h", ""},
		"oidc-session-length": {"60m", "1h", "2h", "1h", ""},

		"remote-write": {"true", "TRUE", "false", "no destinations", ""},

		"kubernetes-objects":            {"true", "TRUE", "false", "true", ""},
		"kubernetes-namespaces":         {"b,a", "[a, b]", "a", "a,b", ""},
		"kubernetes-selector":           {"a=b", "'a=b'", "a=c", "a=b", ""},
		"kubernetes-trusted-namespaces": {"b,a", "[a, b]", "a", "a,b", ""},
		"kubernetes-scrape":             {"kubelet,cadvisor", "[cadvisor, kubelet]", "kubelet", "cadvisor,kubelet", ""},

		"kubernetes-enforced-namespace-label": {"namespace", "'namespace'", "tenant", "namespace", ""},
	}
	for name := range loadShared(t, "") {
		if name == "rule-files" || name == "scrape-config" || name == "config.file" { // the caller loads these
			continue
		}
		require.Contains(t, tests, name)
		test := tests[name]
		load := func(value string) map[string]SharedValue { return loadShared(t, test.context+name+": "+value) }
		value, other := load(test.value), load(test.other)
		require.Equal(t, test.summary, value[name].Summary, name)
		require.Equal(t, value, load(test.same), name)
		for setting := range value {
			require.Equal(t, setting == name, value[setting].Contents != other[setting].Contents, "%s after a change of %s", setting, name)
		}
	}
}

func TestLongSharedValueIsTruncated(t *testing.T) {
	long := "a" + strings.Repeat("é", maxSharedSummary)
	require.Equal(t, SharedValue{Summary: long[:maxSharedSummary-1] + "...", Contents: long}, loadShared(t, "kafka-group: "+long)["kafka-group"])
}
