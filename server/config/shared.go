package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// maxSharedSummary is the length in bytes above which a value is summarized instead of shown.
const maxSharedSummary = 100

// SharedValue is the value of a setting that must be equal on all nodes of a cluster.
type SharedValue struct {
	// Summary is the value, or a description such as "3 rules" if the value is long or secret.
	Summary string
	// Contents is the value in a form that does not depend on its spelling. It may contain secrets, and
	// must remain the same in later releases.
	Contents string
	// Items has the contents of each named item of a list, such as an SLO. The names are not secret.
	Items map[string]string
	// EnablesLeaderTask reports that the value enables work that only the metadata leader does.
	EnablesLeaderTask bool
}

// Shared returns the settings that must be equal on all nodes of a cluster, by name. These settings
// determine which samples are stored or deleted, what a query returns, who has access, or what a leader
// does for the whole cluster. TestEverySettingIsClassified lists the others.
//
// ruleGroups and scrapeJobs have the contents of the files that rule-files and scrape-config refer to,
// by group and job name. The parts of config.file count as the settings that they correspond to, so its own
// value has only the alerting section.
func (c *Config) Shared(ruleGroups, scrapeJobs map[string]string) map[string]SharedValue {
	return map[string]SharedValue{
		// Access.
		"teams":  c.sharedTeams(),
		"users":  c.sharedUsers(),
		"tokens": c.sharedTokens(),

		// Sign-in.
		"oidc-providers":      c.sharedProviders(),
		"client-certificates": sharedMappings(c.ClientCertificates),
		"session-length":      sharedDuration(c.SessionLength),
		"oidc-session-length": sharedDuration(c.OIDCSessionLength),

		// Ingestion.
		"max-body-bytes":           sharedSize(c.MaxBodyBytes),
		"otlp":                     sharedOTLP(c.otlpOrDefault()),
		"otlp-resource-attributes": sharedSet(c.OTLPResourceAttributes),
		"otlp-identify-resources":  c.sharedOTLPIdentity(),
		"influx-bucket-label":      sharedScalar(c.InfluxBucketLabel != nil && *c.InfluxBucketLabel), // Version 0.8.0 has no auto.
		"influx-value-suffix":      sharedScalar(c.InfluxValueSuffix),
		"self-scrape-interval":     sharedDuration(c.SelfScrapeInterval),
		"scrape":                   leaderTask(sharedSet(c.ScrapeTargets), len(c.ScrapeTargets) > 0),
		"scrape-config":            leaderTask(sharedItems(scrapeJobs, "job"), len(scrapeJobs) > 0),
		"kafka-brokers":            sharedSet(c.Kafka.Brokers),
		"kafka-topics":             sharedSet(pairs(c.Kafka.Topics)),
		"kafka-group":              sharedScalar(c.Kafka.Group),
		"kafka-influx-precision":   sharedScalar(c.Kafka.InfluxPrecision),
		"write-relabel-configs":    {Summary: countOf(len(c.WriteRelabelConfigs), "rule"), Contents: c.relabelContents()},
		"max-series":               c.sharedMaxSeries(),
		"max-series-per-metric":    sharedScalar(c.MaxSeriesPerMetric),
		"series-limits":            c.sharedSeriesLimits(),
		"tenant-label":             sharedScalar(c.TenantLabel),
		"tenant-limits":            c.sharedTenantLimits(),
		"max-future":               sharedDuration(c.MaxFuture),

		// Forwarding.
		"remote-write": c.sharedRemoteWrite(),

		// Kubernetes.
		"kubernetes-objects":            leaderTask(sharedScalar(c.Kubernetes.Objects), c.Kubernetes.Objects),
		"kubernetes-namespaces":         sharedSet(c.Kubernetes.Namespaces),
		"kubernetes-selector":           sharedScalar(c.Kubernetes.Selector),
		"kubernetes-trusted-namespaces": sharedSet(c.Kubernetes.TrustedNamespaces),
		"kubernetes-scrape":             leaderTask(sharedSet(c.Kubernetes.Scrape), len(c.Kubernetes.Scrape) > 0),

		"kubernetes-enforced-namespace-label": sharedScalar(c.Kubernetes.EnforcedNamespaceLabel),

		// Retention and the object store.
		"retention":                  sharedDuration(c.Retention),
		"retention-rules":            c.sharedRetentionRules(),
		"retention-bytes":            sharedSize(c.RetentionBytes),
		"object-store-url":           sharedScalar(strings.TrimRight(c.ObjectStore.URL, "/")),
		"object-store-backup-keep":   sharedDuration(c.ObjectStore.BackupKeep),
		"object-store-tier-after":    sharedDuration(c.ObjectStore.TierAfter),
		"object-store-encryption":    sharedScalar(c.ObjectStore.Encryption),
		"object-store-kms-key-id":    sharedScalar(c.ObjectStore.KMSKeyID),
		"object-store-storage-class": sharedScalar(c.ObjectStore.StorageClass),

		// Queries.
		"query-lookback-delta": sharedDuration(c.QueryLookbackDelta),
		"promql-features":      sharedSet(c.PromQLFeatures),
		"replica-label":        sharedScalar(c.ReplicaLabel),
		"consistency":          sharedScalar(c.Consistency),

		// Rules and alerts.
		"rule-files":              leaderTask(sharedItems(ruleGroups, "rule group"), len(ruleGroups) > 0),
		"self-alerts":             leaderTask(sharedScalar(c.SelfAlerts), c.SelfAlerts),
		"slo":                     leaderTask(c.sharedSLOs(), len(c.Objectives) > 0),
		"rule-interval":           sharedDuration(c.RuleInterval),
		"rule-repair-window":      sharedDuration(c.RuleRepairWindow),
		"rule-query-offset":       sharedDuration(c.RuleQueryOffset),
		"external-labels":         sharedSet(pairs(c.ExternalLabels.Map())),
		"alertmanagers":           leaderTask(c.sharedAlertmanagers(), len(c.Alertmanagers) > 0),
		"config.file":             leaderTask(sharedItems(c.alerting, "alerting block"), len(c.alerting) > 0),
		"alertmanager-user":       sharedScalar(c.AlertmanagerUser),
		"alert-webhook":           c.sharedAlertWebhook(),
		"alert-resend-delay":      sharedDuration(c.AlertResendDelay),
		"alert-outage-tolerance":  sharedDuration(c.AlertOutageTolerance),
		"alert-grace-period":      sharedDuration(c.AlertGracePeriod),
		"alert-max-subscriptions": sharedScalar(c.AlertMaxSubscriptions),
		"webhook-allow":           leaderTask(sharedSet(mapSlice(c.WebhookAllow, netip.Prefix.String)), len(c.WebhookAllow) > 0),

		// Cluster.
		"cluster-heartbeat":  sharedDuration(c.ClusterHeartbeat),
		"cluster-heal-after": sharedDuration(c.ClusterHealAfter),
		"cluster-auto-add":   sharedScalar(c.ClusterAutoAdd),
		"standby-at":         leaderTask(sharedScalar(c.Standby.At), c.Standby.At != ""),
		"standby-of":         leaderTask(sharedScalar(c.Standby.Of), c.Standby.Of != ""),
		"isolated":           sharedScalar(c.Isolated),
	}
}

func leaderTask(v SharedValue, enabled bool) SharedValue {
	v.EnablesLeaderTask = enabled
	return v
}

func sharedScalar(value any) SharedValue {
	text := fmt.Sprint(value)
	switch {
	case text == "":
		return SharedValue{Summary: "not set"}
	case len(text) > maxSharedSummary:
		return SharedValue{Summary: strings.ToValidUTF8(text[:maxSharedSummary], "") + "...", Contents: text}
	}
	return SharedValue{Summary: text, Contents: text}
}

func sharedDuration(d time.Duration) SharedValue { return sharedScalar(commonmodel.Duration(d)) }

// sharedSize uses the largest unit that represents the size exactly.
func sharedSize(n int64) SharedValue {
	unit := ""
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, larger
	}
	return sharedScalar(fmt.Sprint(n, unit))
}

// sharedSet is for a list in which order and repetitions have no effect.
func sharedSet(list []string) SharedValue { return sharedScalar(joinSet(list)) }

// sharedItems is for a list of named items whose order has no effect.
func sharedItems(items map[string]string, noun string) SharedValue {
	return SharedValue{Summary: countOf(len(items), noun), Contents: fmt.Sprintf("%q", items), Items: items}
}

func (c *Config) sharedRemoteWrite() SharedValue {
	if !c.RemoteWrite {
		return sharedScalar(false)
	}
	return sharedItems(c.remoteWrite, "destination")
}

func (c *Config) sharedUsers() SharedValue {
	var users []string
	for _, u := range c.Users {
		users = append(users, fmt.Sprintf("%q %s %s %s", u.Name, u.Hash, u.Role, limitsContents(u.Limits))+scopeContents(u.Team, u.Scope))
	}
	return SharedValue{Summary: countOf(len(users), "user"), Contents: joinSet(users)}
}

func (c *Config) sharedTokens() SharedValue {
	var tokens []string
	for _, t := range c.Tokens {
		tokens = append(tokens, fmt.Sprintf("%q %s %s %s", t.Name, strings.ToLower(t.Hash), t.Role, limitsContents(t.Limits))+scopeContents(t.Team, t.Scope))
		if !t.Expires.IsZero() {
			tokens[len(tokens)-1] += fmt.Sprint(" ", t.Expires.Unix())
		}
	}
	return SharedValue{Summary: countOf(len(tokens), "token"), Contents: joinSet(tokens)}
}

// scopeContents is empty for a credential without a team or scope, as on nodes that do not support them.
func scopeContents(team string, s *scope.Scope) string {
	if team == "" && s == nil {
		return ""
	}
	return fmt.Sprintf(" %q %s", team, s)
}

func limitsContents(l quota.Limits) string {
	return fmt.Sprint(l.Requests, l.Samples, l.Reads, l.Series, l.QuerySamples)
}

func (c *Config) relabelContents() string {
	var b strings.Builder
	for _, r := range c.WriteRelabelConfigs {
		fmt.Fprintf(&b, "%s %q %q %q %d %q %q\n", r.Action, []commonmodel.LabelName(r.SourceLabels), r.Separator, r.Regex.String(), r.Modulus, r.TargetLabel, r.Replacement)
	}
	return b.String()
}

func (c *Config) sharedMaxSeries() SharedValue {
	if c.MaxSeriesAuto {
		return sharedScalar("auto")
	}
	return sharedScalar(c.MaxSeries)
}

func (c *Config) sharedSeriesLimits() SharedValue {
	items := map[string]string{}
	for _, l := range c.SeriesLimits {
		items[sortedSelector(l.Matchers)] += fmt.Sprintln(l.Series)
	}
	return sharedItems(items, "limit")
}

// sharedRetentionRules depends on the order of the rules, because the first match applies.
func (c *Config) sharedRetentionRules() SharedValue {
	v := SharedValue{Summary: countOf(len(c.RetentionRules), "rule"), Items: map[string]string{}}
	for _, r := range c.RetentionRules {
		selector, ages := sortedSelector(r.Matchers), fmt.Sprintf(" %d %d\n", r.Keep, r.DownsampleAfter)
		v.Contents += selector + ages
		v.Items[selector] += ages
	}
	return v
}

func (c *Config) sharedSLOs() SharedValue {
	p := parser.NewParser(parser.Options{})
	items := map[string]string{}
	for _, o := range c.Objectives {
		items[o.Name] = fmt.Sprintf("%v %d %q %q %q %q", o.Target, o.Window, formatSLOQuery(p, o.Good), formatSLOQuery(p, o.Total), formatSLOQuery(p, o.ErrorRatio), o.Labels)
	}
	return sharedItems(items, "SLO")
}

// formatSLOQuery normalizes the formatting of an expression. It replaces $window, which is not valid
// PromQL, with a duration that no real expression uses.
func formatSLOQuery(p parser.Parser, text string) string {
	expr, err := p.ParseExpr(strings.ReplaceAll(text, "$window", "97y"))
	if err != nil {
		return text
	}
	return query.Format(p, expr, text)
}

func (c *Config) sharedAlertmanagers() SharedValue {
	return sharedSet(mapSlice(c.Alertmanagers, func(url string) string { return strings.TrimRight(url, "/") }))
}

func sortedSelector(matchers []*labels.Matcher) string {
	return "{" + joinSet(mapSlice(matchers, (*labels.Matcher).String)) + "}"
}

func joinSet(list []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), ",")
}

func pairs[V ~string](m map[string]V) []string {
	return mapSlice(slices.Collect(maps.Keys(m)), func(name string) string { return name + "=" + string(m[name]) })
}

func mapSlice[T any](list []T, format func(T) string) (out []string) {
	for _, item := range list {
		out = append(out, format(item))
	}
	return out
}

func countOf(n int, noun string) string {
	if n == 0 {
		return "no " + noun + "s"
	}
	return english.Plural(n, noun, noun+"s")
}
