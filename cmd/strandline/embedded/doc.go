// Package embedded runs Strandline inside a Go program: a durable time-series database with PromQL, live queries, rules,
// SLOs, dashboards, the web UI and the Prometheus HTTP API, including remote write. It opens no port.
//
// A device logs and reads its own values:
//
//	db, err := embedded.Open("./data", nil)
//	if err != nil {
//		return err
//	}
//	defer db.Close()
//	err = db.Write(ctx, embedded.Sample{Name: "temperature", Value: 21.5})
//	hottest, err := db.Query(ctx, "max_over_time(temperature[1d])", time.Now())
//
// A service sets [Options.Gatherer] to store its Prometheus metrics, [Options.OnAlert] to be called for alerts, and serves
// [DB.Handler] behind its own authentication.
//
// The package adds about 31 MB to a stripped binary. It omits clustering, scraping, OTLP, Kafka, forwarding, object
// storage, Alertmanagers, user accounts, the conversion of Grafana dashboards, the manual, and the administration API for
// backups and deletion. The strandline binary and package [github.com/strandline-db/strandline/cmd/strandline/app] have
// all of these, and open the same data directory.
//
// The package handles no signals and changes no process-wide setting. All methods of a [DB] are safe for concurrent
// use, and the caller owns their results.
package embedded
