package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// worstReads returns the worst inputs of all routes except those that write samples.
func worstReads(t *testing.T) []worstInput {
	return slices.Concat(worstParameters(), worstRegexps(), worstSelectors(), worstExpressions(), worstSubscriptions(t), worstRemoteReads(t), worstDashboards(), worstRuleGroups())
}

// worstParameters sends each route almost the maximum number of parameters, and long values for
// those that it reads. For routes with only scalar parameters, this is the worst input.
func worstParameters() []worstInput {
	var inputs []worstInput
	add := func(method string, status int, paths string, params ...string) {
		query := "?" + strings.Repeat("_=1&", 9900)
		for _, name := range params {
			query += name + "=" + strings.Repeat("%00", 50_000) + "&"
		}
		for path := range strings.FieldsSeq(paths) {
			if path[0] != '/' {
				path = "/api/v1/" + path
			}
			inputs = append(inputs, worstInput{name: path[1:] + " long parameters", method: method, path: path + query, status: status})
		}
	}
	add(http.MethodGet, http.StatusOK, `live/client.js`)
	add(http.MethodGet, http.StatusNoContent, `live/origin`)
	add(http.MethodGet, http.StatusOK, `alerts alertmanagers silences alerts/subscribe health/circuits slo dashboards manual session
		scrape_pools features notifications openapi.yaml status/buildinfo status/config status/flags
		status/runtimeinfo status/capacity status/jobs status/feature_level status/standby status/push_groups status/silent_senders status/usage status/tsdb/blocks status/walreplay status/active_queries status/top_queries
		status/reads status/own_series status/metric_usage kubernetes/objects /version /metrics /-/healthy /-/ready /-/primary /health /ready /debug/pprof/`)
	add(http.MethodGet, http.StatusOK, "metadata targets", "metric", "state")
	add(http.MethodGet, http.StatusOK, "manual/search", "words")
	// Each of these letters matches hundreds of words as a prefix.
	inputs = append(inputs, worstInput{name: "manual/search prefixes", method: http.MethodGet, status: http.StatusOK,
		path: "/api/v1/manual/search?words=" + strings.Repeat("c+re+st+co+", 10_000)})
	add(http.MethodGet, http.StatusOK, "/config/v1/rules rule_groups rule_group_versions")
	add(http.MethodGet, http.StatusNotFound, "/config/v1/rules/unknown")
	add(http.MethodDelete, http.StatusNotFound, "/config/v1/rules/unknown")
	add(http.MethodPost, http.StatusBadRequest, "silences /config/v1/rules/unknown")
	add(http.MethodPost, http.StatusBadRequest, "rule_groups", "namespace")
	add(http.MethodDelete, http.StatusNotFound, "rule_groups", "namespace", "group")
	add(http.MethodDelete, http.StatusNotFound, "status/silent_senders", "sender")
	add(http.MethodGet, http.StatusOK, "backfills")
	add(http.MethodPost, http.StatusBadRequest, "backfills")
	add(http.MethodGet, http.StatusNotFound, "backfills/unknown slo/unknown")
	add(http.MethodDelete, http.StatusNotFound, "backfills/unknown slo/unknown")
	add(http.MethodPut, http.StatusBadRequest, "slo/unknown")
	add(http.MethodGet, http.StatusBadRequest, "slo_preview", "definition")
	add(http.MethodGet, http.StatusBadRequest, "query_coverage alert_preview alert_delivery", "query", "templates", "alert")
	add(http.MethodGet, http.StatusOK, "status/drops import/limit")
	add(http.MethodGet, http.StatusOK, "status/metric_costs", "filter")
	add(http.MethodGet, http.StatusBadRequest, "admin/drops/dry_run", "metric", "label")
	add(http.MethodPost, http.StatusBadRequest, "admin/drops", "metric", "label")
	add(http.MethodDelete, http.StatusBadRequest, "admin/drops", "metric", "label")
	add(http.MethodDelete, http.StatusNoContent, "admin/first_tenant")
	add(http.MethodDelete, http.StatusNotFound, "silences/unknown")
	add(http.MethodGet, http.StatusNoContent, "notifications/live /ping")
	add(http.MethodGet, http.StatusNotFound, "alerts/subscribe/unknown dashboards/unknown login")
	add(http.MethodGet, http.StatusBadRequest, "scrape_pools/config targets/relabel_steps", "scrapePool", "labels")
	add(http.MethodGet, http.StatusBadRequest, `query query_range query_exemplars format_query parse_query labels label/a/values series
		search/metric_names search/label_names search/label_values rules changes metrics/realtime metrics/historical live/sse
		targets/metadata status/tsdb export /federate`, "query", "start", "match[]", "limit", "metrics")
	add(http.MethodGet, http.StatusUpgradeRequired, "live metrics/stream")
	add(http.MethodGet, http.StatusBadRequest, "cluster/status")
	add(http.MethodGet, http.StatusOK, "status/self_metrics", "metric_name_pattern")
	add(http.MethodPost, http.StatusBadRequest, "read dashboards/import admin/tsdb/delete_series")
	add(http.MethodPost, http.StatusBadRequest, "/query", "q")
	add(http.MethodPost, http.StatusBadRequest, "admin/kill_query", "id")
	add(http.MethodPost, http.StatusBadRequest, "admin/backup", "name")
	add(http.MethodPost, http.StatusBadRequest, "admin/tsdb/snapshot", "skip_head")
	add(http.MethodPost, http.StatusBadRequest, "admin/recover", "block", "confirm")
	add(http.MethodPost, http.StatusBadRequest, "admin/object_store/release", "store")
	add(http.MethodPost, http.StatusBadRequest, "admin/feature_level/raise", "level")
	add(http.MethodPost, http.StatusBadRequest, "admin/remote_write/resend", "destination")
	add(http.MethodPost, http.StatusBadRequest, "admin/standby/promote", "force")
	add(http.MethodPost, http.StatusForbidden, "standby/exchange standby/write")
	add(http.MethodPost, http.StatusBadRequest, "admin/retention/dry_run", "rules", "retention", "bytes")
	add(http.MethodPost, http.StatusBadRequest, "admin/retention/confirm", "id")
	add(http.MethodPost, http.StatusBadRequest, "relabel/dry_run", "series[]")
	inputs = append(inputs, worstInput{name: "relabel/dry_run many series", method: http.MethodGet, status: http.StatusOK,
		path: "/api/v1/relabel/dry_run?" + strings.Repeat("series[]=a&", 9900)})
	add(http.MethodPost, http.StatusNoContent, "admin/tsdb/clean_tombstones")
	add(http.MethodPost, http.StatusBadRequest, `admin/cluster/hash admin/cluster/plan admin/cluster/move admin/cluster/transfer-leader
		admin/cluster/rebalance admin/cluster/drain admin/cluster/add admin/cluster/replace admin/cluster/remove admin/cluster/pause admin/cluster/resume
		admin/cluster/cancel admin/cluster/pause-healing admin/cluster/resume-healing admin/cluster/recovery-plan admin/cluster/recover`, "node")
	add(http.MethodPost, http.StatusBadRequest, "admin/cluster/split admin/cluster/split-plan admin/cluster/cancel-split", "target")
	add(http.MethodPost, http.StatusOK, "/-/reload")
	add(http.MethodGet, http.StatusMethodNotAllowed, "/-/quit") // POST would stop the server
	return inputs
}
