package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// The kinds of request, by which the summary groups its ratios.
const (
	kindRangeQuery = "Range queries"
	kindCount      = "Count of all series"
	kindLargeQuery = "Sum of rates, and sort"
	kindRemoteRead = "Streamed remote read"
	kindExport     = "Export"
	kindLookup     = "Lookups with a limit"
	kindSmallQuery = "Small queries on 64 connections"
)

const (
	// requestRounds is the number of turns that each server gets, so that a disturbance affects all of them.
	requestRounds = 3
	// smallQueryConnections is the number of clients that send small queries concurrently.
	smallQueryConnections = 64
)

// apiRequest is a request to the HTTP API, other than the range queries of dashboards.
type apiRequest struct {
	kind, name string
	paths      []string // requested in turn
	body       []byte   // of a remote read
	identity   bool     // the client does not accept gzip
	concurrent bool     // sent on smallQueryConnections connections
	notServed  string   // the name of a server that lacks the endpoint
	selector   string   // selects the series that the request reads, if its cost depends on their number
	allSamples bool     // the request reads every sample of those series
}

// apiRequests returns the requests for a fleet.
func apiRequests(info workload.Info) ([]apiRequest, error) {
	const (
		everything = `{__name__=~".+"}`
		cpu        = "node_cpu_seconds_total"
		requests   = "http_requests_total"
	)
	end := time.UnixMilli(info.End)

	query := func(kind, expr, selector string, span time.Duration) apiRequest {
		r := request{expr: expr, end: end, span: span}
		if span > 0 {
			r.step = dashboards.step
		}
		return apiRequest{kind: kind, name: "`" + expr + "`", paths: []string{r.path()}, selector: selector, allSamples: span > 0}
	}
	path := func(endpoint, selector string) string {
		p := fmt.Sprintf("/api/v1/%s?start=%d&end=%d", endpoint, info.Start/1000, info.End/1000)
		if selector != "" {
			p += "&match[]=" + url.QueryEscape(selector)
		}
		return p
	}
	export := func(name string, identity bool) apiRequest {
		return apiRequest{
			kind: kindExport, name: name, paths: []string{path("export", requests)},
			identity: identity, notServed: prometheusName, selector: requests, allSamples: true,
		}
	}
	lookup := func(endpoint, selector string) apiRequest {
		name := "`" + strings.TrimSpace(endpoint+" "+selector) + "`, limit 100"
		return apiRequest{kind: kindLookup, name: name, paths: []string{path(endpoint, selector) + "&limit=100"}}
	}
	small := func(name string, span, step time.Duration) apiRequest {
		r := apiRequest{kind: kindSmallQuery, name: name, concurrent: true}
		for host := range 20 {
			expr := fmt.Sprintf(`node_load1{instance="host-%05d.example.net:9100"}`, host)
			r.paths = append(r.paths, request{expr: expr, end: end, span: span, step: step}.path())
		}
		return r
	}

	read, err := remoteReadBody(requests, info)
	if err != nil {
		return nil, err
	}

	return []apiRequest{
		query(kindCount, "count("+everything+")", everything, 0),
		query(kindLargeQuery, "sum(rate("+cpu+"[5m]))", cpu, dashboards.span),
		query(kindLargeQuery, "sort_desc(sum by (instance, mode) (rate("+cpu+"[5m])))", cpu, dashboards.span),
		{
			kind: kindRemoteRead, name: "Streamed remote read", paths: []string{"/api/v1/read"}, body: read,
			identity: true, notServed: victoriaName, selector: requests, allSamples: true,
		},
		export("Export", true),
		export("Export with gzip", false),
		lookup("labels", ""),
		lookup("labels", `{job="node"}`),
		lookup("labels", cpu),
		lookup("label/instance/values", ""),
		lookup("label/instance/values", `{job="node"}`),
		lookup("label/instance/values", cpu),
		lookup("label/__name__/values", `{region="eu-west-1"}`),
		lookup("series", `{job="node"}`),
		lookup("series", cpu),
		small("Instant query of one series, 64 connections", 0, 0),
		small("Range query of one series, 64 connections", dashboards.span, dashboards.step),
	}, nil
}

// remoteReadBody returns a request for all samples of a metric, as a stream of chunks.
func remoteReadBody(metric string, info workload.Info) ([]byte, error) {
	req := prompb.ReadRequest{
		AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS},
		Queries: []*prompb.Query{{
			StartTimestampMs: info.Start,
			EndTimestampMs:   info.End,
			Matchers:         []*prompb.LabelMatcher{{Type: prompb.LabelMatcher_EQ, Name: "__name__", Value: metric}},
		}},
	}
	raw, err := req.Marshal()
	return snappy.Encode(nil, raw), err
}

func (r *apiRequest) isQuery() bool { return strings.HasPrefix(r.paths[0], "/api/v1/query") }

func (r *apiRequest) servedBy(p *peers.Process) bool {
	return r.notServed == "" || !strings.HasPrefix(p.Name, r.notServed)
}

// send requests the nth path, and copies the response to w. If decompress is false, w receives the bytes as they were sent.
func (r *apiRequest) send(ctx context.Context, client *http.Client, p *peers.Process, n int, w io.Writer, decompress bool) error {
	method := http.MethodGet
	if r.body != nil {
		method = http.MethodPost
	}
	path := r.paths[n%len(r.paths)]
	if r.isQuery() {
		path += p.Query
	}
	req, err := http.NewRequestWithContext(ctx, method, p.Base+path, bytes.NewReader(r.body))
	if err != nil {
		return err
	}

	if r.body != nil {
		req.Header.Set("Content-Type", "application/x-protobuf")
		req.Header.Set("Content-Encoding", "snappy")
	}
	// Without the header, the client requests gzip and decompresses the response.
	if r.identity {
		req.Header.Set("Accept-Encoding", "identity")
	} else if !decompress {
		req.Header.Set("Accept-Encoding", "gzip")
	}

	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()

	if res.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 1000))
		return fmt.Errorf("%w: %s: %s: %q", errQuery, p.Name, res.Status, text)
	}
	_, err = io.Copy(w, res.Body)
	return err
}

// repeat sends the request for one round, and returns the latencies.
func (r *apiRequest) repeat(ctx context.Context, client *http.Client, p *peers.Process) ([]time.Duration, error) {
	connections, length := 1, 100*time.Millisecond
	if r.concurrent {
		connections, length = smallQueryConnections, 500*time.Millisecond
	}

	var mu sync.Mutex
	var latencies []time.Duration
	var clients errgroup.Group
	deadline := time.Now().Add(length)
	for first := range connections {
		clients.Go(func() error {
			for n := first; n == first || time.Now().Before(deadline); n++ {
				begin := time.Now()
				if err := r.send(ctx, client, p, n, io.Discard, false); err != nil {
					return err
				}
				latency := time.Since(begin)

				mu.Lock()
				latencies = append(latencies, latency)
				mu.Unlock()
			}
			return nil
		})
	}
	err := clients.Wait()
	return latencies, err
}

// measure returns the median latency and the mean CPU time on each server. Both are 0 for a server without the endpoint.
func (r *apiRequest) measure(ctx context.Context, client *http.Client, servers []*peers.Process) ([]cost, error) {
	costs := make([]cost, len(servers))
	latencies := make([][]time.Duration, len(servers))
	for round := range requestRounds {
		for i, p := range servers {
			if !r.servedBy(p) {
				continue
			}
			if round == 0 { // Warm up.
				if err := r.send(ctx, client, p, 0, io.Discard, false); err != nil {
					return nil, err
				}
			}

			before, _ := p.CPU()
			took, err := r.repeat(ctx, client, p)
			if err != nil {
				return nil, err
			}
			after, _ := p.CPU()

			costs[i].cpu += after - before
			latencies[i] = append(latencies[i], took...)
		}
	}

	for i, took := range latencies {
		if len(took) > 0 {
			slices.Sort(took)
			costs[i].wall = took[len(took)/2]
			costs[i].cpu /= time.Duration(len(took))
		}
	}
	return costs, nil
}

// requestTable measures the apiRequests on servers that hold a fleet. On compacted data, which has few but long series,
// it omits the queries.
func (o *queryOptions) requestTable(ctx context.Context, out *report, servers []*peers.Process, info workload.Info, compacted bool) error {
	requests, err := apiRequests(info)
	if err != nil {
		return err
	}
	data := "recent data"
	if compacted {
		data = "compacted data"
		requests = slices.DeleteFunc(requests, func(r apiRequest) bool { return r.isQuery() })
	}

	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: smallQueryConnections}}
	defer client.CloseIdleConnections()

	columns := []string{"Request"}
	for _, p := range servers {
		columns = append(columns, p.Name+" latency", "CPU time")
	}
	out.printf("\n## Other requests on %s\n\n- Workload: %d series, %d samples\n", data, info.Series, info.Samples)
	out.table(columns...)

	costs := make([][]cost, len(requests))
	for i := range requests {
		r := &requests[i]
		if costs[i], err = r.measure(ctx, client, servers); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		if err := o.summary.checkResponse(ctx, client, servers, r); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}

		out.printf("| %s |", r.name)
		for k, c := range costs[i] {
			if !r.servedBy(servers[k]) {
				out.printf(" - | - |")
				continue
			}
			out.printf(" %.3f | %.3f |", c.wall.Seconds()*1000, c.cpu.Seconds()*1000)
			if k > 0 {
				first := costs[i][0]
				o.summary.add(r.kind, r.name+", "+data, servers[k].Name, first.wall.Seconds()/c.wall.Seconds(), first.cpu.Seconds()/c.cpu.Seconds())
			}
		}
		out.printf("\n")
	}

	return reportUnitCosts(ctx, out, servers, info, requests, costs)
}

// reportUnitCosts reports the CPU time per series and per sample of the requests that read many series.
func reportUnitCosts(ctx context.Context, out *report, servers []*peers.Process, info workload.Info, requests []apiRequest, costs [][]cost) error {
	columns := []string{"Request", "Series", "Samples"}
	for _, p := range servers {
		columns = append(columns, p.Name+" per series", "Per sample")
	}
	out.printf("\nThe same CPU times in nanoseconds, divided by the number of series and samples that the request reads:\n")
	out.table(columns...)

	for i, r := range requests {
		if r.selector == "" {
			continue
		}
		series, err := queryNumber(ctx, servers[0].Base, servers[0].Query, "count("+r.selector+")", info.End)
		if err != nil {
			return err
		}
		samples := series
		if r.allSamples {
			samples *= float64(info.Samples) / float64(info.Series)
		}

		out.printf("| %s | %.0f | %.0f |", r.name, series, samples)
		for k, c := range costs[i] {
			if r.servedBy(servers[k]) {
				out.printf(" %.0f | %.1f |", float64(c.cpu)/series, float64(c.cpu)/samples)
			} else {
				out.printf(" - | - |")
			}
		}
		out.printf("\n")
	}
	return nil
}
