package web

import (
	"cmp"

	"github.com/valyala/fasthttp"
)

// ManualPage returns the name of the manual page that name is an alias for, or name itself if it is
// not an alias. Aliases keep bookmarks and scripts working when a page is renamed.
func ManualPage(name string) string {
	page, _ := manualLocation(name)
	return page
}

// manualLocation returns the page that has the contents of the named one. If they are only a part of
// that page, it also returns the anchor of their section.
func manualLocation(name string) (page, section string) {
	switch name {
	case "compare":
		return "migration", "comparing-two-servers"
	case "compatibility":
		return "upgrading", ""
	case "cost":
		return "cardinality", "finding-unused-metrics"
	case "dashboards":
		return "web-ui", "dashboards"
	case "delete":
		return "retention", "deleting-samples"
	case "disk":
		return "storage", ""
	case "downsampling":
		return "retention", "downsampling"
	case "ha-deduplication":
		return "ingestion", "ha-deduplication"
	case "import":
		return "migration", "import-options"
	case "kafka":
		return "ingestion", "kafka"
	case "kubernetes-alerts":
		return "runbooks", ""
	case "kubernetes-stack":
		return "kubernetes", "monitoring-a-new-cluster"
	case "live":
		return "queries", "live-queries"
	case "move":
		return "migration", ""
	case "object-storage":
		return "backup", "continuous-backup"
	case "objectives":
		return "slos", ""
	case "page":
		return "web-ui", ""
	case "pair":
		return "ingestion", "ha-deduplication"
	case "prometheus-config":
		return "scraping", "using-a-prometheus-configuration"
	case "relabeling":
		return "cardinality", "relabeling"
	case "scaling":
		return "cluster", "adding-and-removing-nodes"
	case "scoped-access":
		return "teams", "what-a-team-can-see-and-change"
	case "series":
		return "cardinality", ""
	case "settings":
		return "configuration", ""
	case "single-sign-on":
		return "security", "single-sign-on"
	case "tenants":
		return "teams", ""
	case "thanos-mimir":
		return "migration", "from-thanos-or-mimir"
	case "troubleshooting":
		return "errors", ""
	case "values":
		return "queries", "values-as-plain-json"
	}
	return name, ""
}

// manualAnchor returns the current anchor of a section that earlier releases link to.
func manualAnchor(page, anchor string) string {
	if page == "retention" && anchor == "grace-period" {
		return "confirming-a-reduction"
	}
	return anchor
}

// redirectManualAlias redirects a request that names a manual page by an alias, and reports whether
// it did.
func redirectManualAlias(ctx *fasthttp.RequestCtx) bool {
	if string(ctx.Path()) != "/manual" {
		return false
	}
	args := ctx.QueryArgs()
	name := string(args.Peek("page"))
	page, section := manualLocation(name)
	requested := string(args.Peek("at"))
	anchor := manualAnchor(page, cmp.Or(requested, section))
	if page == name && anchor == requested {
		return false
	}

	args.Set("page", page)
	if anchor != "" {
		args.Set("at", anchor)
	}
	// The location is relative, because a reverse proxy may serve the UI under a path prefix.
	ctx.Response.Header.Set("Location", "manual?"+args.String())
	ctx.SetStatusCode(fasthttp.StatusFound)
	return true
}
