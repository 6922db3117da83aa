package load

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/model/budget"
)

var errJobFailed = errors.New("a job has failed or was postponed")

// call returns the body of a successful response. Like a remote write sender, it retries only after 503.
// A body is sent as a remote write request.
func call(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	for {
		req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		if body != nil {
			req.Header.Set("Content-Type", "application/x-protobuf")
			req.Header.Set("Content-Encoding", "snappy")
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(res.Body)
		if err := errors.Join(err, res.Body.Close()); err != nil || res.StatusCode/100 == 2 {
			return text, err
		}
		err = fmt.Errorf("%s: %s: %s", req.URL.Path, res.Status, text)
		if res.StatusCode != http.StatusServiceUnavailable {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// getData decodes the data of an API response.
func getData(ctx context.Context, url string, data any) error {
	text, err := call(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &struct{ Data any }{data})
}

// Metrics returns the metrics of a server. The keys are names with labels, as in the text format.
func Metrics(ctx context.Context, base string) (map[string]float64, error) {
	text, err := call(ctx, http.MethodGet, base+"/metrics", nil)
	values := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		if i := strings.LastIndexByte(line, ' '); i > 0 && line[0] != '#' {
			if values[line[:i]], err = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64); err != nil {
				break
			}
		}
	}
	return values, err
}

func (r *stepRun) api(path string) string { return r.servers[0].Base + "/api/v1/" + path }

func (r *stepRun) post(ctx context.Context, path string, body []byte) error {
	_, err := call(ctx, http.MethodPost, r.api(path), body)
	return err
}

// keepWriting adds a pod per second and continues the active series, until working is canceled.
func (r *stepRun) keepWriting(ctx, working context.Context) error {
	var scraped time.Time
	pod := r.newPods
	return repeat(working, time.Second, func() error {
		if time.Since(scraped) > 15*time.Second {
			scraped = time.Now()
			for body := range r.Aged.ActiveBodies(scraped) {
				if err := r.post(ctx, "write", body); err != nil {
					return err
				}
			}
		}
		if err := r.post(ctx, "write", r.Aged.NewPodBody(pod, time.Now())); err != nil {
			return err
		}
		pod++
		if r.servers[0].Name == firstNode {
			r.newPods = pod
		}
		return nil
	})
}

func (r *stepRun) watchSeriesLimit(ctx context.Context) error {
	highest := make([]float64, len(r.servers))
	return repeat(ctx, 500*time.Millisecond, func() error {
		for i, p := range r.servers {
			metrics, err := Metrics(ctx, p.Base)
			if ctx.Err() != nil {
				return nil
			}
			// The size of the active series determines how the sum is divided.
			limit := metrics[`strandline_memory_pool_limit_bytes{consumer="series"}`] + metrics[`strandline_memory_pool_limit_bytes{consumer="samples"}`]
			if err != nil || limit == 0 {
				return errors.Join(fmt.Errorf("%s reports no memory for series", p.Name), err)
			}
			highest[i] = max(highest[i], limit)
			r.result.SeriesLimitDrop = max(r.result.SeriesLimitDrop, 1-limit/highest[i])
		}
		return nil
	})
}

// checkJobs returns nil if each of the step's kinds of jobs has completed, and none of them is in progress.
func (r *stepRun) checkJobs(ctx context.Context) error {
	total := map[string]float64{}
	for _, p := range r.servers {
		metrics, err := Metrics(ctx, p.Base)
		if err != nil {
			return err
		}
		for name, value := range metrics {
			total[name] += value
		}
	}
	runs := func(kind budget.JobKind, result string) string {
		return fmt.Sprintf("strandline_job_runs_total{kind=%q,result=%q}", kind, result)
	}
	jobs := func(kind budget.JobKind, state string) float64 {
		return total[fmt.Sprintf("strandline_jobs{kind=%q,state=%q}", kind, state)]
	}
	if _, ok := total[runs(budget.JobFlush, "completed")]; !ok {
		return nil // an earlier version, which does not report its jobs
	}
	for _, kind := range budget.JobKinds() {
		// In a cluster, an election can make a job fail, and it is then repeated.
		if jobs(kind, "postponed") > 0 || len(r.servers) == 1 && total[runs(kind, "failed")] > 0 {
			return fmt.Errorf("%w: %s", errJobFailed, kind)
		}
	}
	r.result.Completed = nil
	for _, kind := range r.step.kinds {
		if total[runs(kind, "completed")] == 0 || jobs(kind, "running")+jobs(kind, "waiting") > 0 {
			return fmt.Errorf("the job %s has not finished", kind)
		}
		r.result.Completed = append(r.result.Completed, kind.String())
	}
	return nil
}
