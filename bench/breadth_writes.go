package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/strandline-db/strandline/bench/peers"
)

// writeProtocol is an endpoint that accepts samples.
type writeProtocol struct {
	path, victoriaPath string // the second is empty if it is the same
	header             http.Header
	encode             gridEncoder
	untimed            bool // the server assigns the timestamps
}

// writeFeature is a sequence of write requests. At size 10, each has ten times as many series.
type writeFeature struct {
	feature
	writeProtocol
	series   int  // per request
	samples  int  // per series and request; 0 means 1
	churn    bool // every request has new series
	backfill bool // the samples are hours older than the first one of their series
}

func remoteWriteHeader(message string) http.Header {
	return http.Header{"Content-Type": {"application/x-protobuf" + message}, "Content-Encoding": {"snappy"}}
}

func remoteWrite(encode gridEncoder) writeProtocol {
	return writeProtocol{path: "/api/v1/write", header: remoteWriteHeader(""), encode: encode}
}

func writeFeatures() []writeFeature {
	binary := func(name, lackedBy string) feature {
		return feature{name: name, target: generalTarget, lackedBy: lackedBy}
	}
	text := func(name string) feature { return feature{name: name, target: parityTarget, lackedBy: prometheusName} }
	otlp := func(contentType string, marshaler pmetric.Marshaler) writeProtocol {
		return writeProtocol{
			path: "/api/v1/otlp/v1/metrics", victoriaPath: "/opentelemetry/v1/metrics",
			header: http.Header{"Content-Type": {contentType}}, encode: otlpOf(marshaler),
		}
	}

	const importPath = "/api/v1/import/prometheus"
	var (
		floats    = remoteWrite(remoteWriteOf(addFloat))
		version2  = writeProtocol{path: floats.path, header: remoteWriteHeader(";proto=io.prometheus.write.v2.Request"), encode: encodeRemoteWrite2}
		protobuf  = otlp("application/x-protobuf", &pmetric.ProtoMarshaler{})
		plain     = writeProtocol{path: importPath, encode: expositionOf(inMilliseconds, "")}
		packed    = writeProtocol{path: importPath, header: http.Header{"Content-Encoding": {"gzip"}}, encode: gzipped(plain.encode)}
		open      = writeProtocol{path: importPath, encode: expositionOf(inSeconds, "# EOF\n")}
		push      = writeProtocol{path: importPath + "/metrics/job/batch", encode: expositionOf(withoutTimestamp, ""), untimed: true}
		pushGroup = writeProtocol{path: "/metrics/job/batch", victoriaPath: push.path, encode: push.encode, untimed: true}
		oneField  = writeProtocol{path: "/write", encode: influxOf(1)}
		allFields = writeProtocol{path: "/write", encode: influxOf(serviceMetrics)}
		jsonLines = writeProtocol{path: "/api/v1/import", encode: encodeJSONLines}
	)

	return []writeFeature{
		{feature: binary("Remote write, 1 sample", ""), writeProtocol: floats, series: 1},
		{feature: binary("Remote write, 500 samples", ""), writeProtocol: floats, series: 500},
		{feature: binary("Remote write, 500 new series", ""), writeProtocol: floats, series: 500, churn: true},
		{feature: binary("Remote write, 2,000 samples out of order", ""), writeProtocol: floats, series: 200, samples: 10, backfill: true},
		{feature: binary("Remote write 2.0, 500 samples", victoriaName), writeProtocol: version2, series: 500},
		{feature: binary("Remote write, 200 exemplars", victoriaName), writeProtocol: remoteWrite(remoteWriteOf(addFloatWithExemplar)), series: 200},
		{feature: binary("Remote write, 200 native histograms", victoriaName), writeProtocol: remoteWrite(remoteWriteOf(addHistogram)), series: 200},
		{feature: binary("OTLP, 10 points", ""), writeProtocol: protobuf, series: 10},
		{feature: binary("OTLP, 500 points", ""), writeProtocol: protobuf, series: 500},
		{feature: binary("OTLP as JSON, 500 points", victoriaName), writeProtocol: otlp("application/json", &pmetric.JSONMarshaler{}), series: 500},
		{feature: text("Exposition text, 1,000 lines"), writeProtocol: plain, series: 1000},
		{feature: text("Exposition text, 1,000 new series"), writeProtocol: plain, series: 1000, churn: true},
		{feature: text("Exposition text with gzip, 1,000 lines"), writeProtocol: packed, series: 1000},
		{feature: text("OpenMetrics, 1,000 lines"), writeProtocol: open, series: 1000},
		{feature: text("Pushgateway without a group, 100 lines"), writeProtocol: push, series: 100},
		{feature: text("Pushgateway group, 100 lines"), writeProtocol: pushGroup, series: 100},
		{feature: text("Influx, 1,000 lines of one field"), writeProtocol: oneField, series: 1000},
		{feature: text("Influx, 200 lines of five fields"), writeProtocol: allFields, series: 1000},
		{feature: text("JSON lines, 1,000 lines of one sample"), writeProtocol: jsonLines, series: 1000},
		{feature: text("JSON lines, 100 lines of 60 samples"), writeProtocol: jsonLines, series: 100, samples: 60},
	}
}

func csvFeature() feature {
	return feature{name: "CSV import, 100,000 values", target: parityTarget, lackedBy: prometheusName}
}

// measureWrites measures every way to send samples.
func (r *breadthRun) measureWrites(ctx context.Context) error {
	features := slices.DeleteFunc(writeFeatures(), func(w writeFeature) bool { return !r.selects(w.feature) })
	if len(features) == 0 && !r.selects(csvFeature()) {
		return nil
	}

	return r.serve(ctx, "writes", func(servers []*peers.Process) error {
		for i, w := range features {
			if err := r.measureWrite(ctx, servers, w, fmt.Sprint("service", i)); err != nil {
				return err
			}
		}
		return r.measureCSV(ctx, servers)
	})
}

// grids returns the contents of a request that creates the series, followed by those of the measured requests.
func (w *writeFeature) grids(prefix string, size, requests int) []sampleGrid {
	const step = 50 // milliseconds between the samples of a series

	now := time.Now().UnixMilli()
	samples := cmp.Or(w.samples, 1)
	next := now - int64((requests*samples+1)*step)
	grids := []sampleGrid{{series: serviceSeries(prefix, 0, w.series*size), times: []int64{next}}}
	if w.backfill {
		next -= (5 * time.Hour).Milliseconds()
	}

	for request := range requests {
		grid := sampleGrid{series: grids[0].series}
		if w.churn {
			grid.series = serviceSeries(prefix, (request+1)*len(grid.series), len(grid.series))
		}
		for range samples {
			next += step
			grid.times = append(grid.times, next)
		}
		grids = append(grids, grid)
	}
	return grids
}

func (w *writeProtocol) call(p *peers.Process, body []byte) httpCall {
	call := httpCall{method: http.MethodPost, path: w.path, header: w.header, body: body}
	if product(p.Spec) == victoriaName {
		call.path = cmp.Or(w.victoriaPath, w.path)
	}
	return call
}

// sendAll sends the bodies one after another, and waits until their samples are stored.
func (w *writeProtocol) sendAll(ctx context.Context, p *peers.Process, bodies ...[]byte) error {
	for _, body := range bodies {
		if err := w.call(p, body).send(ctx, p, io.Discard); err != nil {
			return err
		}
	}
	return makeVisible(ctx, p)
}

// measureWrite measures one kind of request, whose metric names start with prefix.
func (r *breadthRun) measureWrite(ctx context.Context, servers []*peers.Process, w writeFeature, prefix string) error {
	// A round has enough work that the flush at its end costs VictoriaMetrics little.
	samplesPerRound := 50_000
	if w.churn {
		samplesPerRound = 10_000
	}
	perRound := min(max(samplesPerRound/(w.series*r.size*cmp.Or(w.samples, 1)), 1), 300)

	grids := w.grids(prefix, r.size, perRound*breadthRounds)
	bodies := make([][]byte, len(grids))
	samples := 0
	for i, grid := range grids {
		var err error
		if bodies[i], err = w.encode(grid); err != nil {
			return err
		}
		samples += len(grid.series) * len(grid.times)
	}

	sent := make([]int, len(servers))
	return r.compare(w.feature, breadthRounds, func(server int) (time.Duration, error) {
		p := servers[server]
		if sent[server] == 0 {
			sent[server]++
			if err := w.sendAll(ctx, p, bodies[0]); err != nil {
				return 0, err
			}
		}

		round := bodies[sent[server]:][:perRound]
		sent[server] += perRound
		cpu, err := serverTime(p, func() error { return w.sendAll(ctx, p, round...) })
		if err != nil || sent[server] < len(bodies) {
			return cpu / time.Duration(perRound), err
		}

		// Pushes within one millisecond overwrite each other, so only their series can be counted.
		if w.untimed {
			err = expectNumber(ctx, p, countPerMetric("count", prefix), len(grids[0].series))
		} else {
			err = expectNumber(ctx, p, countPerMetric("sum", prefix), samples)
		}
		return cpu / time.Duration(perRound), err
	})
}

// countPerMetric returns a query that aggregates the number of samples of each of the serviceSeries with a prefix.
func countPerMetric(aggregation, prefix string) string {
	var terms []string
	for metric := range serviceMetrics {
		terms = append(terms, fmt.Sprintf("(%s(count_over_time(%s_m%d[12h])) or vector(0))", aggregation, prefix, metric))
	}
	return strings.Join(terms, " + ")
}

// expectNumber fails unless a query has the wanted result. VictoriaMetrics finds new series only after a delay, so the
// query is repeated for a while.
func expectNumber(ctx context.Context, p *peers.Process, expr string, want int) error {
	deadline := time.Now().Add(30 * time.Second)
	return pollUntil(ctx, func() (bool, error) {
		got, err := queryNumber(ctx, p.Base, p.Query, expr, time.Now().UnixMilli())
		if err == nil && got != float64(want) && time.Now().After(deadline) {
			err = fmt.Errorf("%s is %v instead of %d", expr, got, want)
		}
		return got == float64(want), err
	})
}

// measureCSV imports a wide table. Strandline's figure includes the command that reads the file.
func (r *breadthRun) measureCSV(ctx context.Context, servers []*peers.Process) error {
	const (
		rounds  = 3
		samples = 200 // per series
		columns = "method,namespace,path,pod,status"
	)
	if !r.selects(csvFeature()) {
		return nil
	}

	grid := sampleGrid{series: serviceSeries("", 0, 500*r.size)}
	start := time.Now().Add(-samples * time.Second).UnixMilli()
	for i := range int64(samples) {
		grid.times = append(grid.times, start+i*1000)
	}
	rows, err := encodeCSV(grid)
	if err != nil {
		return err
	}

	imports := 0
	return r.compare(csvFeature(), rounds, func(server int) (cpu time.Duration, err error) {
		p := servers[server]
		imports++
		prefix := fmt.Sprint("table", imports)

		header := "time," + columns
		format := "1:time:unix_ms"
		for i, name := range strings.Split(columns, ",") {
			format += fmt.Sprintf(",%d:label:%s", i+2, name)
		}
		for metric := range serviceMetrics {
			header += fmt.Sprintf(",%s_m%d", prefix, metric)
			format += fmt.Sprintf(",%d:metric:%s_m%d", metric+7, prefix, metric)
		}

		if product(p.Spec) == victoriaName {
			protocol := writeProtocol{path: "/api/v1/import/csv?format=" + format}
			cpu, err = serverTime(p, func() error { return protocol.sendAll(ctx, p, rows) })
		} else {
			cpu, err = importCSV(ctx, p, append([]byte(header+"\n"), rows...), columns)
		}
		if err != nil {
			return 0, err
		}
		return cpu, expectNumber(ctx, p, countPerMetric("sum", prefix), len(grid.series)*samples)
	})
}

// importCSV returns the CPU time of `strandline import` and of the server.
func importCSV(ctx context.Context, p *peers.Process, table []byte, labelColumns string) (time.Duration, error) {
	file := filepath.Join(p.Dir, "table.csv")
	if err := os.WriteFile(file, table, 0o600); err != nil {
		return 0, err
	}

	var client time.Duration
	server, err := serverTime(p, func() (err error) {
		client, err = commandTime(ctx, p.Binary, "import", "--server", p.Base, "--label-columns", labelColumns, file)
		return err
	})
	return client + server, err
}
