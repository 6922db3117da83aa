package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	capacityRulesFile = "rules.yml"
	// capacityRules read all series of the largest metrics. On a standalone server, they create their series when it is full.
	capacityRules = `groups:
- name: kubernetes
  interval: 1m
  rules:
  - {record: "namespace:cpu:rate5m", expr: 'sum by (namespace) (rate(container_cpu_usage_seconds_total{container!=""}[5m]))'}
  - {record: "namespace:memory:max", expr: 'max by (namespace) (container_memory_working_set_bytes{container!=""})'}
  - {alert: NamespaceUsesMemory, expr: 'namespace:memory:max > 0'}
`
	rulesTimeout = 3 * time.Minute
)

// capacityPanels returns the queries of a dashboard for the cluster and one of its 20 namespaces.
func capacityPanels() []string {
	return []string{
		`sum by (namespace) (rate(container_cpu_usage_seconds_total{container!=""}[5m]))`,
		`sum by (namespace) (container_memory_working_set_bytes{container!=""})`,
		`sum by (namespace) (kube_pod_container_resource_requests{resource="cpu"})`,
		`count by (namespace) (kube_pod_info)`,
		`sum by (pod) (rate(container_cpu_usage_seconds_total{namespace="payments", container!=""}[5m]))`,
		`topk(10, sum by (pod) (rate(container_network_receive_bytes_total{namespace="payments"}[5m])))`,
		`sum by (workload) (container_memory_working_set_bytes{namespace="payments", container!=""}
			* on (namespace, pod) group_left (workload) max by (namespace, pod, workload) (namespace_workload_pod:kube_pod_owner:relabel{namespace="payments"}))`,
		`container_memory_working_set_bytes{namespace="monitoring", pod="monitoring-store-0"}`,
	}
}

// requestPanels requests the last hour of all panels concurrently, and describes how many returned data.
func requestPanels(ctx context.Context, p *peers.Process) string {
	var served atomic.Int64
	var wg sync.WaitGroup
	end := time.Now().Unix()
	for _, expr := range capacityPanels() {
		wg.Go(func() {
			points, err := getPoints(ctx, fmt.Sprintf("%s/api/v1/query_range?query=%s&start=%d&end=%d&step=30%s", p.Base, url.QueryEscape(expr), end-3600, end, p.Query))
			if err != nil || len(points) == 0 {
				fmt.Fprintf(os.Stderr, "%s returned no data for %s: %v\n", p.Name, expr, err)
				return
			}
			served.Add(1)
		})
	}
	wg.Wait()
	return fmt.Sprintf("%d of %d", served.Load(), len(capacityPanels()))
}

// awaitRules waits for an evaluation of capacityRules that begins after the call, and describes its result.
func awaitRules(ctx context.Context, p *peers.Process) string {
	began, result := time.Now(), "no evaluation"
	for time.Since(began) < rulesTimeout && clock.Sleep(ctx, clock.Real{}, 2*time.Second) {
		var status struct {
			Groups []struct {
				Rules []struct {
					LastError      string
					LastEvaluation time.Time
				}
			}
		}
		if err := getData(ctx, http.DefaultClient, p.Base+"/api/v1/rules", &status); err != nil || len(status.Groups) == 0 {
			continue
		}
		evaluated := true
		for _, rule := range status.Groups[0].Rules {
			evaluated = evaluated && rule.LastEvaluation.After(began)
			if rule.LastError != "" {
				return rule.LastError
			}
		}
		if !evaluated {
			continue
		}
		if n, err := queryNumber(ctx, p.Base, p.Query, "count(ALERTS)", time.Now().UnixMilli()); err == nil && n > 0 {
			return "work"
		}
		result = "no alerts"
	}
	return result
}
