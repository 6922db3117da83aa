package main

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

// historyShape is a query of a Grafana panel or an SLO report.
type historyShape struct {
	name, expr string
	span       time.Duration // 0: the whole data set
	instant    bool
}

func historyShapes() []historyShape {
	const errorRatio = `sum(increase(http_requests_total{code="500"}[30d])) / sum(increase(http_requests_total[30d]))`
	return []historyShape{
		{name: "rate", expr: `sum by (code) (rate(http_requests_total[$__rate_interval]))`},
		{name: "rate-30d", expr: `sum by (mode) (rate(node_cpu_seconds_total[$__rate_interval]))`, span: 30 * day},
		{name: "rate-5m", expr: `sum by (instance) (rate(http_requests_total[5m]))`},
		{name: "irate", expr: `irate(node_network_receive_bytes_total[$__rate_interval])`},
		{name: "increase", expr: `sum by (handler) (increase(http_requests_total[1d]))`},
		{name: "selector", expr: `node_memory_MemAvailable_bytes`},
		{name: "selector-ratio", expr: `node_filesystem_avail_bytes / node_filesystem_size_bytes`},
		{name: "max", expr: `max by (region) (max_over_time(node_load1[$__interval]))`},
		{name: "avg-decimal", expr: `avg_over_time(node_load1[$__interval])`},
		{name: "avg-integer", expr: `avg by (queue) (avg_over_time(queue_depth[$__interval]))`},
		{name: "histogram", expr: `histogram_quantile(0.95, sum by (le) (rate(http_request_duration_seconds_bucket[$__rate_interval])))`},
		{name: "slo-instant", expr: errorRatio, instant: true},
		{name: "slo-graph", expr: errorRatio},
		{name: "uptime", expr: `avg_over_time(up[1d])`},
		{name: "percentile", expr: `quantile_over_time(0.95, node_load1[30d])`, instant: true},
	}
}

// panelPoints is the width of a panel, from which Grafana derives the step.
const panelPoints = 1100

// alignment determines the steps of a range query.
type alignment struct {
	name    string
	aligned bool
	zone    time.Duration // offset of the viewer's time zone from UTC
}

func alignments() []alignment {
	return []alignment{{"Aligned in UTC", true, 0}, {"Aligned in UTC+1", true, time.Hour}, {"Unaligned", false, 0}}
}

// grafanaStep rounds a step of at least 25 minutes as Grafana does.
func grafanaStep(step time.Duration) time.Duration {
	for _, r := range []struct{ below, step time.Duration }{
		{45 * time.Minute, 30 * time.Minute}, {90 * time.Minute, time.Hour}, {150 * time.Minute, 2 * time.Hour},
		{270 * time.Minute, 3 * time.Hour}, {9 * time.Hour, 6 * time.Hour}, {day, 12 * time.Hour},
	} {
		if step < r.below {
			return r.step
		}
	}
	return day
}

// request is a query with its range. It is an instant query if step is 0.
type request struct {
	expr       string
	end        time.Time
	span, step time.Duration
}

// request returns the query for a dashboard that shows span up to about end, in milliseconds.
func (s historyShape) request(end int64, span time.Duration, a alignment) request {
	r := request{expr: s.expr, end: time.UnixMilli(end).Add(-17 * time.Second)}
	if s.instant {
		return r
	}
	r.span = cmp.Or(s.span, span)
	r.step = (r.span / panelPoints).Truncate(time.Second)
	if a.aligned {
		r.step = grafanaStep(r.step)
		r.end = r.end.Add(a.zone).Truncate(r.step).Add(-a.zone)
	}
	r.expr = strings.NewReplacer("$__interval", model.Duration(r.step).String(),
		"$__rate_interval", model.Duration(r.step+historyInterval).String()).Replace(s.expr)
	return r
}

func (r request) path() string {
	if r.step == 0 {
		return fmt.Sprintf("/api/v1/query?query=%s&time=%d", url.QueryEscape(r.expr), r.end.Unix())
	}
	return fmt.Sprintf("/api/v1/query_range?query=%s&start=%d&end=%d&step=%.0f", url.QueryEscape(r.expr), r.end.Add(-r.span).Unix(), r.end.Unix(), r.step.Seconds())
}

// describe returns the table cells for the range and the step.
func (r request) describe() string {
	if r.step == 0 {
		return "instant | -"
	}
	return fmt.Sprintf("%v | %v", model.Duration(r.span), model.Duration(r.step))
}
