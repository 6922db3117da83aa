package ingest

import (
	_ "embed"
	"slices"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/influxhttp"
	"github.com/strandline-db/strandline/server/internal/routing"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the routes of remote write and of the text formats. See [server.Feature].
func (h *Handler) Routes() []routing.Route {
	return slices.Concat(h.remoteWriteRoutes(), h.importRoutes(), h.influxRoutes(), h.pushRoutes())
}

// declare completes routes with the fields that all writes share.
func declare(routes ...routing.Route) []routing.Route {
	for i := range routes {
		r := &routes[i]
		r.Role = auth.Write
		r.Scoped = true
		r.Group = "write"
		r.AnyMethod = true
	}
	return routing.Declare(routing.Ingestion, definitions, routes)
}

func (h *Handler) remoteWriteRoutes() []routing.Route {
	write := routing.Route{
		Methods: []string{"POST"}, Path: "/api/v1/write",
		Summary: "Ingest samples with Prometheus remote write 1.0 or 2.0",
		Params:  "extra_label", Body: routing.Protobuf,
		Handler: h.Handle, PoolBody: true,
	}
	return declare(
		write,
		write.Alias("/api/v1/push", "Alias of /api/v1/write, as in Mimir and Cortex"),
		write.Alias("/api/v1/receive", "Alias of /api/v1/write, as in Thanos"),
	)
}

func (h *Handler) importRoutes() []routing.Route {
	text := routing.Route{
		Methods: []string{"POST", "PUT"}, Path: pathImport,
		Summary: "Import samples in a text format",
		Params:  "format extra_label timestamp", Body: routing.PlainText,
		Handler: h.importText, PoolBody: true,
	}
	return declare(text, text.Alias(pathImportPrometheus, "Alias of /api/v1/import"))
}

func (h *Handler) influxRoutes() []routing.Route {
	write := func(path, params, summary string) routing.Route {
		return routing.Route{
			Methods: []string{"POST", "PUT"}, Path: path,
			Summary: summary,
			Params:  params + " extra_label", Body: routing.PlainText,
			Handler: h.writeLineProtocol, PoolBody: true, Finish: influxhttp.Finish,
		}
	}
	statement := func(methods []string, path, summary string) routing.Route {
		return routing.Route{
			Methods: methods, Path: path,
			Summary: summary,
			Params:  "q!",
			Content: routing.JSON, Response: routing.Schema{Name: "InfluxResults"},
			Handler: h.influxQuery, Finish: influxhttp.Finish,
		}
	}
	return declare(
		write(influxhttp.PathWrite, "db rp precision", "Ingest line protocol (InfluxDB 1 API)"),
		write(influxhttp.PathWrite2, "bucket precision", "Ingest line protocol (InfluxDB 2 API)"),
		statement([]string{"POST"}, influxhttp.PathQuery,
			"Accept CREATE DATABASE and SHOW DATABASES from InfluxDB clients. GET is also accepted if the URL has the parameter q"),
		write(influxhttp.PathWrite3, "db precision accept_partial", "Ingest line protocol (InfluxDB 3 API). The default precision is auto"),
		write(influxhttp.Prefix+influxhttp.PathWrite, "db rp precision", "Alias of /write, as in VictoriaMetrics. The default precision is auto"),
		write(influxhttp.Prefix+influxhttp.PathWrite2, "bucket precision", "Alias of /api/v2/write, as in VictoriaMetrics. The default precision is auto"),
		statement([]string{"GET", "POST"}, influxhttp.Prefix+influxhttp.PathQuery, "Alias of /query, as in VictoriaMetrics"),
	)
}

// pushRoutes are the paths of the Pushgateway, at the root and where VictoriaMetrics serves them.
func (h *Handler) pushRoutes() (routes []routing.Route) {
	for _, at := range []struct{ prefix, push, remove string }{
		{"", "Replace a Pushgateway group (PUT), or its metrics with the same names (POST)", "Delete a Pushgateway group, and mark its series as stale"},
		{pathImportPrometheus, "Store a push once, without keeping a group, as in VictoriaMetrics", "Accept a delete from a Pushgateway client, without any effect"},
	} {
		for _, job := range []string{"job", "job" + base64Suffix} {
			path := at.prefix + "/metrics/" + job + "/{grouping}"
			push := routing.Route{
				Methods: []string{"POST", "PUT"}, Path: path,
				Summary: at.push + ". grouping is the job name, followed by any /label/value pairs",
				Params:  "extra_label timestamp", Body: routing.PlainText,
				Status:  200,
				Handler: h.push, PoolBody: true,
			}
			remove := routing.Route{
				Methods: []string{"DELETE"}, Path: path,
				Summary: at.remove,
				Status:  202,
				Handler: h.push,
			}
			routes = append(routes, push, remove)
		}
	}
	return declare(routes...)
}
