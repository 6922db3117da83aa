package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
)

// kubernetesLookup is a request of Grafana's variables or of its metric browser.
type kubernetesLookup struct {
	name     string
	span     time.Duration // 0 for an instant query
	endpoint string        // below /api/v1/
	selector string        // may be empty
}

func kubernetesLookups() []kubernetesLookup {
	const hour = time.Hour
	const cpu = "container_cpu_usage_seconds_total"
	return []kubernetesLookup{
		{"lookup-names", hour, "labels", ""},
		{"lookup-names-day", day, "labels", ""},
		{"lookup-names-of-metric", 6 * hour, "labels", cpu},
		{"lookup-names-of-metric-days", 2 * day, "labels", cpu},
		{"lookup-names-of-namespace", hour, "labels", `{namespace="payments"}`},
		{"lookup-metrics", hour, "label/__name__/values", ""},
		{"lookup-metrics-day", day, "label/__name__/values", ""},
		{"lookup-metrics-of-job", 6 * hour, "label/__name__/values", `{job="kubelet"}`},
		{"lookup-metrics-by-substring", hour, "label/__name__/values", `{__name__=~".*memory.*"}`},
		{"lookup-pods", day, "label/pod/values", ""},
		{"lookup-pods-of-namespace", 6 * hour, "label/pod/values", `kube_pod_info{namespace="payments"}`},
		{"lookup-pods-of-namespace-days", 2 * day, "label/pod/values", `{namespace="payments"}`},
		{"lookup-clusters", hour, "label/cluster/values", "kube_pod_info"},
		{"lookup-namespaces", day, "label/namespace/values", `kube_pod_info{cluster="prod-eu-west-1"}`},
		{"lookup-nodes", 6 * hour, "label/node/values", cpu},
		{"lookup-containers-of-pod", day, "label/container/values", `{namespace="monitoring", pod="monitoring-store-0"}`},
		{"lookup-series-of-pod", 6 * hour, "series", `{namespace="monitoring", pod="monitoring-store-0"}`},
		{"lookup-series-of-namespace", hour, "series", `kube_pod_info{namespace="payments"}`},
		{"search-infix", 6 * hour, "label/pod/values", cpu + `{id=~".*containerd-ab.*"}`},
		{"search-infix-instant", 0, "query", cpu + `{id=~".*containerd-ab.*"}`},
		{"search-prefix", day, "label/pod/values", `{pod=~"payments-api-.*"}`},
		{"search-prefix-any-case", day, "label/pod/values", `{pod=~"(?i)Payments-API-.*"}`},
		{"search-suffix", 6 * hour, "label/container/values", cpu + `{container=~".*-worker"}`},
	}
}

// path returns the request for data that ends at end, in milliseconds.
func (l kubernetesLookup) path(end int64) string {
	to := time.UnixMilli(end)
	if l.span == 0 {
		return "/api/v1/query?" + url.Values{"query": {l.selector}, "time": {strconv.FormatInt(to.Unix(), 10)}}.Encode()
	}
	params := url.Values{"start": {strconv.FormatInt(to.Add(-l.span).Unix(), 10)}, "end": {strconv.FormatInt(to.Unix(), 10)}}
	if l.selector != "" {
		params.Set("match[]", l.selector)
	}
	return "/api/v1/" + l.endpoint + "?" + params.Encode()
}

// results returns the names, values or series of a response.
func (l kubernetesLookup) results(ctx context.Context, u string) ([]json.RawMessage, error) {
	var vector struct{ Result []json.RawMessage }
	var data any = &vector.Result
	if l.span == 0 {
		data = &vector
	}
	err := getData(ctx, http.DefaultClient, u, data)
	return vector.Result, err
}

func (s *kubernetesSet) measureLookups(ctx context.Context, out *report, servers []*peers.Process, runs int) error {
	if len(s.lookups) == 0 {
		return nil
	}
	columns := []string{"Name", "Range"}
	for _, p := range servers {
		columns = append(columns, p.Name+" latency", "CPU time", "Results")
	}
	out.printf("\n### Lookups and searches\n\nThe results can differ, because VictoriaMetrics extends the range to whole days.\n")
	out.table(append(columns, "Request")...)
	comparisons := make([]comparison, len(servers))
	for _, l := range s.lookups {
		out.printf("| %s | %.0fh |", l.name, l.span.Hours())
		path := l.path(s.info.End)
		costs := make([]cost, len(servers))
		for i, p := range servers {
			results, err := l.results(ctx, p.Base+path+p.Query)
			if err != nil {
				return fmt.Errorf("%s: %s: %w", l.name, p.Name, err)
			}
			if len(results) == 0 {
				return fmt.Errorf("%s: %s returned no results", l.name, p.Name)
			}
			if costs[i], err = measureRequest(ctx, p, path, runs); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			comparisons[i].add(costs[0], costs[i])
			out.printf(" %.2f | %.2f | %d |", costs[i].wall.Seconds()*1000, costs[i].cpu.Seconds()*1000, len(results))
		}
		out.printf(" `%s` |\n", strings.TrimSpace(l.endpoint+" "+l.selector))
	}
	reportComparisons(out, servers, comparisons)
	return nil
}
