package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
)

type otlpOptions struct {
	dir                string
	senders, intervals int
	runs               int
}

func otlpBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	var o otlpOptions
	fs := out.flags()
	servers.register(fs, "strandline,victoria-metrics")
	fs.IntVar(&o.senders, "senders", 4, "number of Collectors, each of which sends 8,000 data points per interval")
	fs.IntVar(&o.intervals, "intervals", 100, "number of export intervals")
	fs.IntVar(&o.runs, "runs", 21, "number of runs of each query, of which the median is reported; 0 skips the queries")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, err := servers.specs()
	if err != nil {
		return err
	}
	if o.dir, err = os.MkdirTemp("", "strandline-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	out.begin("OpenTelemetry")
	out.printf("- Workload: %d intervals of %d requests, each with %d data points from %d processes; four attributes per point\n",
		o.intervals, o.senders, otlpPoints, otlpProcesses)
	if err := o.compareIngestion(ctx, out, specs); err != nil {
		return err
	}
	if o.runs == 0 || specs[0].Name != strandlineName {
		return nil
	}
	return o.compareRates(ctx, out, specs[0])
}

func (o *otlpOptions) compareIngestion(ctx context.Context, out *report, specs []peers.Spec) error {
	out.printf("\n## Ingestion\n\nCPU time of the server in seconds per million data points, from the first request until it is idle, with default\n" +
		"settings. It includes the creation of the series. Requests are protobuf. A histogram point has 17 series.\n")
	columns := []string{"Data points"}
	for _, s := range specs {
		columns = append(columns, s.Name)
	}
	out.table(append(columns, "Ratio")...)
	for _, shape := range []otlpShape{
		{name: "Counters and gauges", gauges: 8},
		{name: "Counters and gauges, gzip", gauges: 8, gzip: true},
		{name: "Counters, gauges and 10% histograms", gauges: 8, histograms: 2},
		{name: "Delta counters", delta: true},
	} {
		cpu, err := o.ingest(ctx, specs, shape)
		if err != nil {
			return fmt.Errorf("%s: %w", shape.name, err)
		}
		out.printf("| %s |", shape.name)
		for _, used := range cpu {
			out.printf(" %.2f |", used.Seconds()*1e6/float64(o.intervals*o.senders*otlpPoints))
		}
		out.printf(" %.2f |\n", ratio(cpu[0], cpu[len(cpu)-1]))
	}
	return nil
}

// ingest sends each request to all servers at the same time, so that other load affects them equally, and returns
// the CPU time of each.
func (o *otlpOptions) ingest(ctx context.Context, specs []peers.Spec, shape otlpShape) (cpu []time.Duration, err error) {
	var servers []*peers.Process
	defer func() {
		for _, p := range servers {
			err = errors.Join(err, p.Kill(), os.RemoveAll(p.Dir))
		}
	}()
	for i, s := range specs {
		p, err := peers.Start(ctx, s, filepath.Join(o.dir, fmt.Sprint(i)))
		if err != nil {
			return nil, err
		}
		servers = append(servers, p)
		idle, err := p.CPU()
		if err != nil {
			return nil, err
		}
		cpu = append(cpu, -idle)
	}
	end := time.Now().Truncate(time.Minute)
	if err := o.send(ctx, servers, shape, "app", end); err != nil {
		return nil, err
	}
	for i, p := range servers {
		if err := p.Settle(ctx, time.Minute); err != nil {
			return nil, err
		}
		used, err := p.CPU()
		if err != nil {
			return nil, err
		}
		cpu[i] += used
	}
	for _, p := range servers {
		err = errors.Join(err, o.checkStored(ctx, p, end))
	}
	return cpu, err
}

// send sends all intervals up to end. The senders run concurrently.
func (o *otlpOptions) send(ctx context.Context, servers []*peers.Process, shape otlpShape, prefix string, end time.Time) error {
	g, ctx := errgroup.WithContext(ctx)
	for id := range o.senders {
		s := newOTLPSender(shape, prefix, id, end.Add(-o.duration()))
		g.Go(func() (err error) {
			for interval := 0; interval < o.intervals && err == nil; interval++ {
				err = exportToAll(ctx, servers, s, interval)
			}
			return err
		})
	}
	return g.Wait()
}

func exportToAll(ctx context.Context, servers []*peers.Process, s *otlpSender, interval int) error {
	body, err := s.request(interval)
	if err != nil {
		return err
	}
	var g errgroup.Group
	for _, p := range servers {
		g.Go(func() error { return postOTLP(ctx, p, s.shape, body) })
	}
	return g.Wait()
}

func (o *otlpOptions) duration() time.Duration { return time.Duration(o.intervals) * otlpInterval }

func postOTLP(ctx context.Context, p *peers.Process, shape otlpShape, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.Base+"/opentelemetry/v1/metrics", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	if shape.gzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && (res.StatusCode != http.StatusOK || len(text) > 0) {
		err = fmt.Errorf("%s returned %s: %q", p.Name, res.Status, text)
	}
	return err
}

// checkStored counts the samples of the first metric, whose name VictoriaMetrics does not translate.
func (o *otlpOptions) checkStored(ctx context.Context, p *peers.Process, end time.Time) error {
	expr := fmt.Sprintf(`sum(count_over_time({__name__=~"app.http.server.m0(_total)?"}[%.0fs]))`, o.duration().Seconds())
	got, err := queryNumber(ctx, p.Base, p.Query, expr, end.UnixMilli())
	if want := o.intervals * o.senders * otlpPoints / otlpMetrics; err == nil && int(got) != want {
		err = fmt.Errorf("%s has %v of %d samples of the first metric", p.Name, got, want)
	}
	return err
}

// rateQuery is one way to compute the rates of the same events.
type rateQuery struct {
	name, prefix string
	header       http.Header
}

func (o *otlpOptions) compareRates(ctx context.Context, out *report, s peers.Spec) (err error) {
	p, err := peers.Start(ctx, s, filepath.Join(o.dir, "queries"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill()) }()
	end, servers := time.Now().Truncate(time.Minute), []*peers.Process{p}
	err = errors.Join(o.send(ctx, servers, otlpShape{}, "cumulative", end), o.send(ctx, servers, otlpShape{delta: true}, "delta", end), p.Settle(ctx, time.Minute))
	if err != nil {
		return err
	}
	ignoreStarts := http.Header{"X-Prometheus-Use-Start-Timestamps": {"false"}}
	queries := []rateQuery{
		{"Cumulative", "cumulative", nil}, {"Delta", "delta", nil},
		{"Cumulative, ignoring start timestamps", "cumulative", ignoreStarts},
	}
	cpu := make([][]time.Duration, len(queries))
	for range o.runs {
		for i, q := range queries {
			used, err := o.rateCPU(ctx, p, q, end)
			if err != nil {
				return fmt.Errorf("%s: %w", q.name, err)
			}
			cpu[i] = append(cpu[i], used)
		}
	}
	out.printf("\n## Rates\n\nCPU time of Strandline for `sum(rate(...[5m]))` over %d series and all intervals, with a step of one minute and without\n"+
		"the result cache. Each figure is the median of %d runs. The deltas and the cumulative series count the same events.\n", o.senders*otlpPoints/otlpMetrics, o.runs)
	out.table("Series", "CPU (ms)", "Relative to cumulative", "Last value")
	for i, q := range queries {
		slices.Sort(cpu[i])
		median := cpu[i][o.runs/2]
		last, err := o.lastRate(ctx, p, q, end)
		if err != nil {
			return err
		}
		out.printf("| %s | %.2f | %.2f | %.6s |\n", q.name, median.Seconds()*1e3, ratio(median, cpu[0][o.runs/2]), last)
	}
	return nil
}

func (o *otlpOptions) rateURL(p *peers.Process, q rateQuery, end time.Time) string {
	return p.Base + "/api/v1/query_range?" + url.Values{
		"query": {fmt.Sprintf("sum(rate(%s_http_server_m0_total[5m]))", q.prefix)},
		"start": {fmt.Sprint(end.Add(-o.duration().Truncate(time.Minute)).Unix())},
		"end":   {fmt.Sprint(end.Unix())},
		"step":  {"60"},
	}.Encode() + p.Query
}

// lastRate runs a query, and returns its value at the last step.
func (o *otlpOptions) lastRate(ctx context.Context, p *peers.Process, q rateQuery, end time.Time) (value string, err error) {
	err = roundTrip(ctx, http.DefaultClient, http.MethodGet, o.rateURL(p, q, end), q.header, func(res *http.Response) error {
		var body struct {
			Error string
			Data  struct{ Result []struct{ Values [][2]any } }
		}
		if err := json.NewDecoder(res.Body).Decode(&body); err != nil {
			return err
		}
		if len(body.Data.Result) != 1 {
			return fmt.Errorf("%w: %s, %d series: %s", errQuery, res.Status, len(body.Data.Result), body.Error)
		}
		values := body.Data.Result[0].Values
		value = fmt.Sprint(values[len(values)-1][1])
		return nil
	})
	return value, err
}

func (o *otlpOptions) rateCPU(ctx context.Context, p *peers.Process, q rateQuery, end time.Time) (time.Duration, error) {
	const repeats = 5 // so that each measurement has its share of garbage collection
	before, err := p.CPU()
	for i := 0; i < repeats && err == nil; i++ {
		_, err = o.lastRate(ctx, p, q, end)
	}
	after, cpuErr := p.CPU()
	return (after - before) / repeats, errors.Join(err, cpuErr)
}
