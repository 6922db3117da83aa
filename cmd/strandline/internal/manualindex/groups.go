package manualindex

// Group lists the names of the pages for one kind of task, in reading order.
type Group struct {
	Title string
	Pages []string
}

// Groups returns the table of contents. Every page is in exactly one group.
func Groups() []Group {
	return []Group{
		{"Start", []string{"tutorial", "install", "concepts"}},
		{"Collect", []string{"scraping", "ingestion", "opentelemetry", "clients"}},
		{"Query", []string{"queries", "counting", "web-ui", "browser-client"}},
		{"Alert", []string{"rules", "slos", "webhooks"}},
		{"Kubernetes", []string{"kubernetes", "kubernetes-discovery"}},
		{"Access", []string{"security", "teams"}},
		{"Operate", []string{"sizing", "cardinality", "cluster", "storage", "retention", "corrections", "backup", "standby", "remote-write", "upgrading"}},
		{"Migrate", []string{"migration", "csv", "leaving"}},
		{"Repair", []string{"incidents", "self-alerts", "recovery", "runbooks", "errors"}},
		{"Reference", []string{"configuration", "commands", "http-api", "metrics", "limits", "live-protocol", "dashboard-format", "embedding"}},
	}
}
