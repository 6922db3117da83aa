package config

import "time"

// dashboards are the settings of dashboards, and of the endpoints for simple clients.
func dashboards() []Setting {
	return []Setting{
		{Name: "dashboards", Type: "path", Reloadable: true, Help: "Directory of dashboards, one YAML file each. Changes to the files take effect immediately. If empty, no files are loaded.", set: file(func(c *Config) *string { return &c.Dashboards }, true)},
		{Name: "dashboard-max-metrics", Type: "int", Default: "100", Help: "Maximum number of metrics per request to `/api/v1/metrics/realtime`. Does not affect dashboards in the web UI.", set: count(func(c *Config) *int { return &c.DashboardMaxMetrics }, 1, 1<<16)},
		{Name: "dashboard-max-series", Type: "int", Default: "1000", Help: "Maximum number of series or groups that are listed per metric at `/api/v1/metrics/realtime` and `/api/v1/metrics/historical`. Does not affect dashboards in the web UI.", set: count(func(c *Config) *int { return &c.DashboardMaxSeries }, 1, 1<<24)},
		{Name: "dashboard-max-response-bytes", Type: "size", Default: "16MiB", Help: "Maximum size of a response from `/api/v1/metrics/realtime` and `/api/v1/metrics/historical`. Does not affect dashboards in the web UI.", set: size(func(c *Config) *int64 { return &c.DashboardMaxResponseBytes }, 1024)},
		{Name: "dashboard-cache-life", Type: "duration", Default: "100ms", Help: "How long responses from `/api/v1/metrics/realtime` and `/api/v1/metrics/historical` are cached. 0 disables the cache. Does not affect dashboards in the web UI.", set: duration(func(c *Config) *time.Duration { return &c.DashboardCacheLife }, true)},
		{Name: "dashboard-cache-bytes", Type: "size", Default: "16MiB", Help: "Maximum size of the response cache of `/api/v1/metrics/realtime` and `/api/v1/metrics/historical`. If it is not set, it is at most 1/32 of the memory limit. Does not affect dashboards in the web UI.", set: size(func(c *Config) *int64 { return &c.DashboardCacheBytes }, 1024)},
	}
}
