package rules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sound is six hours of a cluster's metrics that no alert minds.
const sound = `load 1m
	up{job="strandline",instance="a",node="n1"} 1x360
	up{job="strandline",instance="b",node="n2"} 1x360
	up{job="strandline",instance="d",node="removed"} 1x100
	strandline_cluster_groups_without_leader{instance="a"} 0x360
	strandline_cluster_peer_connected{instance="a",peer="n2"} 1x360
	strandline_cluster_peer_connected{instance="a",node="n4",peer="n2"} 1x360
	strandline_cluster_staleness_seconds{instance="a"} 0.3x360
	strandline_cluster_replicas_incomplete{instance="a"} 0x360
	strandline_cluster_shards_under_replicated{instance="a"} 0x360
	strandline_cluster_moves{instance="a",state="going on"} 2x360
	strandline_cluster_moves{instance="a",state="failing"} 0x360
	strandline_read_only{instance="a"} 0x360
	strandline_jobs{instance="a",kind="scrub",state="running"} 1x360
	strandline_jobs{instance="a",kind="scrub",state="postponed"} 0x360
	strandline_tier_full{instance="a",tier="cold"} 0x360
	strandline_disk_free_bytes{instance="a",tier="hot"} 100e9-1e6x360
	strandline_disk_full_in_seconds{instance="a",tier="hot"} 3e6x360
	strandline_blocks_quarantined{instance="a",shard="0"} 0x360
	strandline_log_damaged_total{instance="a"} 0x360
	strandline_log_fsyncs_total{instance="a"} 0+600x360
	strandline_log_fsync_seconds_total{instance="a"} 0+6x360
	strandline_certificate_expiry_timestamp_seconds{instance="a",file="f"} 5e6x360
	strandline_token_expiry_timestamp_seconds{instance="a",name="t"} 5e6x360
	strandline_write_requests_total{instance="a",credential="p",outcome="stored"} 0+600x360
	strandline_write_requests_total{instance="a",credential="p",outcome="unavailable"} 0+6x360
	strandline_write_requests_total{instance="a",credential="p",outcome="quota"} 0+6x360
	strandline_write_requests_total{instance="a",outcome="unauthorized"} 0+600x360
	strandline_write_sender_rejected_seconds{instance="a",credential="p",address="192.0.2.1",outcome="quota"} 0+60x360
	strandline_write_sender_rejected_seconds{instance="a",credential="p",address="192.0.2.1",outcome="partial"} 0+60x360
	strandline_ingest_refused_series_total{instance="a",reason="too_old"} 7x360
	strandline_series_limit_used_ratio{instance="a"} 0.7x360
	strandline_scrape_memory_used_ratio{instance="a"} 0.5x350 0.75x9
	strandline_scrape_memory_used_ratio{instance="b"} 0.5x350 0.75x9
	strandline_scrape_memory_used_ratio{instance="restarting"} 0.5x350
	process_resident_memory_bytes{job="strandline",instance="a"} 1e9x360
	go_gc_gomemlimit_bytes{job="strandline",instance="a"} 2e9x360
	strandline_queries_total{instance="a",engine="columns"} 0+600x360
	strandline_query_failures_total{instance="a",error="bad_data"} 0+600x360
	strandline_query_failures_total{instance="a",error="timeout"} 0+6x360
	strandline_rule_evaluation_failures_total{instance="a",rule_group="g"} 3x360
	strandline_alertmanager_errors_total{instance="a",alertmanager="m"} 3x360
	strandline_alertmanager_dropped_total{instance="a",alertmanager="m"} 3x360
	strandline_webhook_lag_seconds{instance="a"} 20x360
	strandline_rule_webhook_messages_dropped_total{instance="a"} 3x360
	strandline_alert_subscription_evaluation_failures_total{instance="a"} 3x360
	strandline_backup_last_successful{instance="a"} 1x360
	strandline_backup_recovery_point_age_seconds{instance="a"} 80x360
	strandline_object_store_failing{instance="a"} 0x360
	strandline_object_tier_failing{instance="a"} 0x360
	strandline_object_store_id_changed{instance="a"} 0x360
	strandline_config_last_reload_successful{instance="a"} 1x360
	strandline_kubernetes_api_failing{instance="a"} 0x360
	strandline_oidc_requests_total{instance="a"} 0+6x360
	strandline_oidc_request_failures_total{instance="a"} 0+1x360
`

// TestOwnAlerts: each alert fires for its fault and for no other, and none fires without one.
//
//tier:long
func TestOwnAlerts(t *testing.T) {
	groups, err := Own(parser.NewParser(parser.Options{}), Defaults{Interval: time.Minute})
	require.NoError(t, err)
	require.Len(t, groups, 3)
	faults := map[string]string{ // what is added by a fault, from a second instance
		"StrandlineNodeDown": "up{job=\"strandline\",instance=\"c\"} 1x350 0x9\n\tstrandline_cluster_peer_connected{instance=\"a\",peer=\"n3\"} 1x350 0x9",
		"StrandlineNoLeader": `strandline_cluster_groups_without_leader{instance="c"} 0x350 3x9`,
		"StrandlinePeerUnreachable": `strandline_cluster_node_unhealthy{instance="c",member="n2",cause="link"} 1x360
	strandline_cluster_peer_connected{instance="c",peer="n2"} 0x360`,
		"StrandlineReplicaBehind":     `strandline_cluster_staleness_seconds{instance="c"} 0+1x360`,
		"StrandlineReplicaIncomplete": `strandline_cluster_replicas_incomplete{instance="c"} 1x360`,
		"StrandlineUnderReplicated":   `strandline_cluster_shards_under_replicated{job="strandline",instance="c"} 2x360`,
		"StrandlineMoveFailing":       `strandline_cluster_moves{instance="c",state="failing"} 1x360`,
		"StrandlineReadOnly":          `strandline_read_only{instance="c"} 1x360`,
		"StrandlineJobPostponed":      `strandline_jobs{instance="c",kind="compaction",state="postponed"} 1x360`,
		"StrandlineTierFull":          `strandline_tier_full{instance="c",tier="cold"} 1x360`,
		"StrandlineDiskFillsUp":       `strandline_disk_free_bytes{instance="c",tier="cold"} 100e9-20e6x360`,
		"StrandlineDiskTooSmall":      `strandline_disk_full_in_seconds{instance="c",tier="cold"} 2e6x360`,
		"StrandlineBlocksDamaged":     `strandline_blocks_quarantined{instance="c",shard="0"} 1x360`,
		"StrandlineLogDamaged":        `strandline_log_damaged_total{instance="c"} 1x360`,
		"StrandlineDiskSlow":          "strandline_log_fsyncs_total{instance=\"c\"} 0+60x360\n\tstrandline_log_fsync_seconds_total{instance=\"c\"} 0+59x360",
		"StrandlineCertificateEnds":   `strandline_certificate_expiry_timestamp_seconds{instance="c",file="f"} 1e6x360`,
		"StrandlineTokenExpires":      `strandline_token_expiry_timestamp_seconds{instance="c",name="t"} 1e6x360`,
		"StrandlineOIDCProviderFails": "strandline_oidc_requests_total{instance=\"c\"} 0+6x360\n\tstrandline_oidc_request_failures_total{instance=\"c\"} 0+6x360",
		"StrandlineWritesFail":        `strandline_write_requests_total{instance="c",outcome="unavailable"} 0+60x360`,
		"StrandlineSenderRejected": `strandline_write_sender_rejected_seconds{instance="c",address="192.0.2.1",outcome="too_large"} 0+60x360
	strandline_write_sender_rejected_seconds{instance="d",address="192.0.2.1",outcome="too_large"} 0+60x360`,
		"StrandlineSenderThrottled": `strandline_write_sender_rejected_seconds{instance="c",credential="p",address="192.0.2.1",outcome="quota"} 0+60x360
	strandline_write_requests_total{instance="c",credential="p",outcome="quota"} 0+60x360`,
		"StrandlineSamplesRefused":  `strandline_ingest_refused_series_total{instance="c",reason="too_old"} 0+1x360`,
		"StrandlineSeriesLimitNear": `strandline_series_limit_used_ratio{instance="c"} 0.9x360`,
		"StrandlineScrapeMemoryLow": `strandline_scrape_memory_used_ratio{job="three",instance="c"} 0.6x360
	strandline_scrape_memory_used_ratio{job="three",instance="d"} 0.6x360
	strandline_scrape_memory_used_ratio{job="three",instance="e"} 0.6x360`,
		"StrandlineMetricsMissing":          "up{job=\"strandline\",instance=\"c\",node=\"n3\"} 1x300\n\tstrandline_cluster_peer_connected{instance=\"a\",node=\"n1\",peer=\"n3\"} 1x360",
		"StrandlineMemoryShort":             "process_resident_memory_bytes{job=\"strandline\",instance=\"c\"} 2e9x360\n\tgo_gc_gomemlimit_bytes{job=\"strandline\",instance=\"c\"} 2e9x360",
		"StrandlineQueriesFail":             "strandline_queries_total{instance=\"c\",engine=\"columns\"} 0+60x360\n\tstrandline_query_failures_total{instance=\"c\",error=\"timeout\"} 0+6x360",
		"StrandlineRulesFail":               `strandline_rule_evaluation_failures_total{instance="c",rule_group="g"} 0+1x360`,
		"StrandlineRuleEvaluationsMissed":   `strandline_rule_group_iterations_missed_total{instance="c",rule_group="g"} 0+1x360`,
		"StrandlineNodeUnhealthy":           `strandline_cluster_node_unhealthy{instance="a",member="n3",cause="clock"} 1x360`,
		"StrandlineAlertsNotSent":           `strandline_alertmanager_errors_total{instance="c",alertmanager="m"} 0+1x360`,
		"StrandlineWebhookBehind":           `strandline_webhook_lag_seconds{instance="c"} 0+60x360`,
		"StrandlineBackupFails":             `strandline_backup_last_successful{instance="c"} 0x360`,
		"StrandlineBackupBehind":            `strandline_backup_recovery_point_age_seconds{instance="c"} 0+1x360`,
		"StrandlineUploadsFail":             `strandline_object_store_failing{instance="c"} 1x360`,
		"StrandlineObjectTierFails":         `strandline_object_tier_failing{instance="c"} 1x360`,
		"StrandlineStoreIDChanged":          `strandline_object_store_id_changed{instance="c"} 1x360`,
		"StrandlineObjectCleanupFails":      `strandline_object_store_gc_failing{instance="c"} 1x360`,
		"StrandlineObjectDeletionPending":   `strandline_object_store_gc_unusual_deletion{instance="c"} 1x360`,
		"StrandlineKafkaLag":                `strandline_kafka_lag_seconds{instance="c",topic="metrics"} 0+1x360`,
		"StrandlineScrapesSkipped":          `strandline_scrape_skipped_targets{instance="c",reason="memory"} 2x360`,
		"StrandlineKafkaUnreachable":        `strandline_kafka_up{instance="c"} 0x360`,
		"StrandlineKafkaRecordsSkipped":     `strandline_kafka_skipped_records_total{instance="c",topic="metrics",reason="invalid"} 0+1x360`,
		"StrandlineRemoteWriteBehind":       `strandline_remote_write_lag_seconds{instance="c",destination="d"} 0+60x360`,
		"StrandlineRemoteWriteRejected":     `strandline_remote_write_rejected_samples_total{instance="c",destination="d"} 0+1x360`,
		"StrandlineDiscoveryFails":          `strandline_discovery_failing{instance="c",scrape_job="web"} 1x360`,
		"StrandlineKubernetesAPIFails":      `strandline_kubernetes_api_failing{instance="c"} 1x360`,
		"StrandlineKubernetesObjectInvalid": `strandline_kubernetes_object_invalid{instance="c",kind="Probe",namespace="a",name="b"} 1x360`,
		"StrandlineSettingsNotRead":         `strandline_config_last_reload_successful{instance="c"} 0x360`,
		"StrandlineSenderSilent":            `strandline_sender_silent_targets{instance="c",sender="s"} 1x360`,
		"StrandlineRulesSuspended":          `strandline_rules_suspended{instance="c"} 1x360`,
		"StrandlineSettingsDiffer":          `strandline_cluster_setting_differs{instance="c",setting="retention",member="n2"} 1x360`,
		"":                                  "",
	}
	for _, r := range groups[2].Rules {
		if selector := fmt.Sprintf("condition=%q", r.Name); strings.Contains(r.Query, selector) {
			faults[r.Name] = fmt.Sprintf(`strandline_condition_active{instance="c",%s} 1x360`, selector)
		}
	}
	cases := [][2]string{ // further causes of the same alerts
		{"StrandlineRulesFail", `strandline_alert_subscription_evaluation_failures_total{instance="c"} 0+1x360`},
		{"StrandlineWebhookBehind", `strandline_rule_webhook_messages_dropped_total{instance="c"} 0+1x360`},
		{"StrandlineWebhookBehind", `strandline_alert_subscription_messages_dropped_total{instance="c"} 0+1x360`},
	}
	for fault, series := range faults {
		cases = append(cases, [2]string{fault, series})
	}
	// One cause raises one alert, although it has symptoms.
	unhealthy := func(member, cause string) string {
		return fmt.Sprintf(`strandline_cluster_node_unhealthy{instance="c",member=%q,cause=%q} 1x360`, member, cause)
	}
	outage := strings.Join([]string{faults["StrandlineWritesFail"], faults["StrandlineQueriesFail"], faults["StrandlineRulesFail"],
		faults["StrandlineRuleEvaluationsMissed"], faults["StrandlineReplicaBehind"], faults["StrandlineScrapesSkipped"]}, "\n\t")
	for alert, series := range map[string][]string{
		"NodeDown": {faults["StrandlineNodeDown"], unhealthy("n3", "down"), faults["StrandlineUnderReplicated"],
			`strandline_cluster_peer_connected{job="strandline",instance="c",peer="n3"} 0x360`},
		"NoLeader": {faults["StrandlineNoLeader"], unhealthy("n1", "isolated"), unhealthy("n2", "down"), outage},
		"ReadOnly": {faults["StrandlineReadOnly"], unhealthy("n3", "disk"), outage, faults["StrandlineMetricsMissing"],
			faults["StrandlineTierFull"], faults["StrandlineDiskFillsUp"], faults["StrandlineDiskTooSmall"], faults["StrandlineKafkaLag"]},
		"PeerUnreachable":    {unhealthy("n1", "link"), faults["StrandlinePeerUnreachable"], faults["StrandlineReplicaBehind"]},
		"NodeUnhealthy":      {unhealthy("n1", "alertmanager"), faults["StrandlineAlertsNotSent"]},
		"UnderReplicated":    {faults["StrandlineUnderReplicated"], `strandline_cluster_replicas_incomplete{job="strandline",instance="c"} 1x360`, `strandline_cluster_peer_connected{job="strandline",instance="c",peer="n2"} 1x360`},
		"BlocksDamaged":      {faults["StrandlineBlocksDamaged"], faults["StrandlineQueriesFail"]},
		"BackupBehind":       {faults["StrandlineBackupBehind"], faults["StrandlineUploadsFail"], faults["StrandlineObjectTierFails"], faults["StrandlineObjectCleanupFails"]},
		"UploadsFail":        {faults["StrandlineUploadsFail"], faults["StrandlineObjectCleanupFails"]},
		"ObjectTierFails":    {faults["StrandlineObjectTierFails"], faults["StrandlineUploadsFail"]},
		"KafkaUnreachable":   {faults["StrandlineKafkaUnreachable"], faults["StrandlineKafkaLag"]},
		"KubernetesAPIFails": {faults["StrandlineKubernetesAPIFails"], unhealthy("n1", "discovery")},
		"SettingsNotRead":    {faults["StrandlineSettingsNotRead"], faults["StrandlineSettingsDiffer"]},
		"SettingsDiffer":     {faults["StrandlineSettingsDiffer"], faults["StrandlineRetentionNotApplied"]},
		"StandbyStopped":     {faults["StrandlineStandbyStopped"], `strandline_remote_write_lag_seconds{instance="c",destination="standby-peer"} 0+60x360`},
		"StandbyDiffers":     {faults["StrandlineStandbyDiffers"], `strandline_remote_write_rejected_samples_total{instance="c",destination="standby-peer"} 0+1x360`},
		"DiscoveryFails":     {`strandline_discovery_failing{instance="c"} 1x360`, faults["StrandlineNoAlertmanager"]},
	} {
		cases = append(cases, [2]string{"Strandline" + alert, strings.Join(series, "\n\t")})
	}
	// Servers and nodes have separate alerts, which users route and silence by the labels instance and node.
	for _, alert := range []string{"SamplesRefused", "SeriesLimitNear", "KafkaUnreachable", "KafkaRecordsSkipped", "OIDCProviderFails",
		"AlertsNotSent", "BackupBehind", "UploadsFail", "ObjectTierFails", "ObjectCleanupFails", "KubernetesAPIFails", "SettingsNotRead",
		"PeerUnreachable", "ScrapesSkipped"} {
		alert = "Strandline" + alert
		for _, target := range []string{`instance=%q`, `instance="c",node=%q`} {
			first := strings.ReplaceAll(faults[alert], `instance="c"`, fmt.Sprintf(target, "c"))
			second := strings.ReplaceAll(faults[alert], `instance="c"`, fmt.Sprintf(target, "d"))
			cases = append(cases, [2]string{alert + ", " + alert, first + "\n\t" + second})
		}
	}
	// After a switchover, only a node that had failed before it still has series without stale markers.
	cases = append(cases, [2]string{"", `up{job="strandline",instance="c",node="n3"} 1x358 stale
	strandline_cluster_peer_connected{instance="e",node="n5",peer="n3"} 1x357`})
	failedHealing := faults["StrandlineNodeDown"] + "\n\t" + faults["StrandlineMoveFailing"]
	cases = append(cases, [2]string{"StrandlineNodeDown, StrandlineMoveFailing", failedHealing})
	engine := promqltest.NewTestEngine(t, false, 0, promqltest.DefaultMaxSamplesPerQuery)
	for _, c := range cases {
		fault := c[0]
		series := c[1]
		store := promqltest.LoadedStorage(t, sound+"\t"+series)
		stored := func(ctx context.Context, expr string, at time.Time) (promql.Vector, error) {
			q, err := engine.NewInstantQuery(ctx, store, nil, expr, at)
			require.NoError(t, err)
			defer q.Close()
			v, err := q.Exec(ctx).Vector()
			return slices.Clone(v), err
		}
		end := time.Unix(6*3600, 0)
		inMemory := replayInMemory(t, &groups[2], stored, end)
		for source, local := range map[string]QueryFunc{"storage": stored, "memory": inMemory} {
			var firing []string
			for i, query := range []QueryFunc{stored, stored, local} {
				for _, r := range groups[i].Rules {
					require.Contains(t, faults, r.Name)
					v, err := query(t.Context(), r.Query, end)
					require.NoError(t, err, r.Name)
					for range v {
						firing = append(firing, r.Name)
					}
				}
			}
			assert.Equal(t, fault, strings.Join(firing, ", "), "the alerts from %s for:\n\t%s", source, series)
		}
	}
}

// replayInMemory returns the query function of a local group that has gathered the stored series for 20 minutes until end.
func replayInMemory(t *testing.T, g *GroupSpec, stored QueryFunc, end time.Time) QueryFunc {
	var families []*dto.MetricFamily
	gatherer := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return families, nil })
	query := localOptions(&Options{Gatherer: gatherer}, g).Query
	for at := end.Add(-20 * time.Minute); !at.After(end); at = at.Add(time.Minute) {
		samples, err := stored(t.Context(), `{__name__=~".+",__name__!="up"}`, at)
		require.NoError(t, err)
		families = nil
		for _, s := range samples {
			m := &dto.Metric{Gauge: &dto.Gauge{Value: &s.F}}
			for name, value := range s.Metric.Map() {
				m.Label = append(m.Label, &dto.LabelPair{Name: &name, Value: &value})
			}
			families = append(families, &dto.MetricFamily{Name: new(s.Metric.Get("__name__")), Metric: []*dto.Metric{m}})
		}
		_, err = query(t.Context(), "vector(1)", at)
		require.NoError(t, err)
	}
	return query
}
