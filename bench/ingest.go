package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// lanes is the number of connections, each with its own share of the series.
const lanes = 4

type ingestOptions struct {
	serverFlags
	quick     bool
	set, work string
	hosts     int
	seed      uint64
	settle    time.Duration
}

// row holds the measurements of one server. CPU times are in seconds per million samples, and disk
// usage is in bytes per sample.
type row struct {
	Server         string
	SamplesPerSec  float64
	CPUIngest      float64
	CPUSettled     float64
	CPUStop        float64
	PeakAnon       int64
	BytesRunning   float64
	BytesStopped   float64
	LoaderCPU      float64
	Retries        int64
	SamplesSent    int64
	SamplesVisible int64 // counted with count_over_time, before shutdown
}

func ingest(ctx context.Context, out *report, args []string) (err error) {
	var o ingestOptions
	fs := out.flags()
	o.register(fs, "strandline,victoria-metrics,prometheus")
	fs.BoolVar(&o.quick, "quick", false, "send 10,000 series for 10 minutes instead of 100,000 for 30")
	fs.StringVar(&o.set, "set", "", "file of recorded remote write requests to send instead of the synthetic fleet")
	fs.IntVar(&o.hosts, "hosts", 10, "number of copies of the recorded requests")
	fs.Uint64Var(&o.seed, "seed", 1, "random seed of the synthetic fleet")
	fs.StringVar(&o.work, "work", os.TempDir(), "directory for request bodies and server data")
	fs.DurationVar(&o.settle, "settle", 90*time.Second, "maximum time to wait for background work to finish")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, err := o.specs()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path := filepath.Join(dir, "bodies")
	info, err := o.bodies(path)
	if err != nil {
		return err
	}
	kind := "synthetic"
	if o.set != "" {
		kind = "recorded"
	}
	out.begin("Ingestion of " + kind + " metrics")
	out.printf("- Workload: %d series, %d samples in %d requests over %d connections, %.2f compressed bytes per sample on the wire\n",
		info.Series, info.Samples, info.Bodies, lanes, float64(info.Bytes)/float64(info.Samples))
	out.printf("\nCPU time is in seconds per million samples. It is cumulative: at the end of ingestion, after background work has\n" +
		"finished (settled), and after shutdown. Memory is anonymous memory. Disk usage is in bytes per sample.\n" +
		"It is not comparable between the servers, because it includes their WALs and caches, and the run is too short for\n" +
		"compaction. The months benchmark compares compacted data.\n")
	out.table("Server", "Samples per second", "CPU, ingestion", "CPU, settled", "CPU, shutdown", "Peak memory (MiB)",
		"Disk, running", "Disk, shutdown", "CPU, load generator", "Retries", "Samples visible / sent")
	var rows []row
	for _, s := range specs {
		r, err := measure(ctx, s, path, info, filepath.Join(dir, s.Name), o.settle)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		out.printf("| %s | %.0f | %.3f | %.3f | %.3f | %.1f | %.3f | %.3f | %.3f | %d | %d / %d |\n", r.Server, r.SamplesPerSec, r.CPUIngest,
			r.CPUSettled, r.CPUStop, mib(r.PeakAnon), r.BytesRunning, r.BytesStopped, r.LoaderCPU, r.Retries, r.SamplesVisible, r.SamplesSent)
		rows = append(rows, r)
	}
	ingestRatios(out, rows[0], rows[1:])
	return nil
}

// ingestRatios reports the measurements of s relative to those of the other servers.
func ingestRatios(out *report, s row, others []row) {
	if len(others) > 0 {
		out.table(s.Server+" relative to", "Samples per second", "CPU, ingestion", "CPU, settled", "CPU, shutdown", "Peak memory")
	}
	for _, r := range others {
		out.printf("| %s | %.2f | %.2f | %.2f | %.2f | %.2f |\n", r.Server, s.SamplesPerSec/r.SamplesPerSec, s.CPUIngest/r.CPUIngest,
			s.CPUSettled/r.CPUSettled, s.CPUStop/r.CPUStop, float64(s.PeakAnon)/float64(r.PeakAnon))
	}
}

// bodies makes the workload. It ends a minute ago, so that no server holds back the newest samples.
func (o *ingestOptions) bodies(path string) (workload.Info, error) {
	end := time.Now().Add(-time.Minute).Truncate(10 * time.Second)
	if o.set != "" {
		return workload.Set(path, o.set, workload.SetOptions{Hosts: o.hosts, Lanes: lanes, End: end})
	}
	f := workload.FleetOptions{Seed: o.seed, Lanes: lanes, End: end}
	if o.quick {
		f.Series, f.Scrapes = 10_000, 60
	}
	return workload.Fleet(path, f)
}

// measure runs one server, alone, through the whole workload.
func measure(ctx context.Context, s peers.Spec, path string, info workload.Info, dir string, settle time.Duration) (_ row, err error) {
	p, err := peers.Start(ctx, s, dir)
	if err != nil {
		return row{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Kill())
		}
	}()
	atStart, err := p.CPU()
	if err != nil {
		return row{}, err
	}
	sent, err := sendFile(ctx, p, path)
	if err != nil {
		return row{}, err
	}
	atEnd, err1 := p.CPU()
	err2 := p.Settle(ctx, settle)
	settled, err3 := p.CPU()
	peak := p.PeakAnon()
	running, err4 := peers.DirBytes(filepath.Join(dir, "data"))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return row{}, err
	}
	millions := float64(sent.Samples) / 1e6
	r := row{
		Server: s.Name, SamplesPerSec: float64(sent.Samples) / sent.Wall.Seconds(), PeakAnon: peak,
		CPUIngest: (atEnd - atStart).Seconds() / millions, CPUSettled: (settled - atStart).Seconds() / millions,
		BytesRunning: float64(running) / float64(sent.Samples), LoaderCPU: sent.LoaderCPU.Seconds() / millions,
		Retries: sent.Retries, SamplesSent: sent.Samples,
	}
	if r.SamplesVisible, err = visible(ctx, p, info); err != nil {
		return row{}, err
	}
	checked, err := p.CPU()
	if err != nil {
		return row{}, err
	}
	total, err := p.Stop()
	if err != nil {
		return row{}, err
	}
	stopped, err := peers.DirBytes(filepath.Join(dir, "data"))
	r.CPUStop = r.CPUSettled + max(0, (total-checked).Seconds())/millions
	r.BytesStopped = float64(stopped) / float64(sent.Samples)
	return r, errors.Join(err, os.RemoveAll(dir))
}

// sendFile sends all bodies of a workload to a server.
func sendFile(ctx context.Context, p *peers.Process, path string) (load.Result, error) {
	f, err := workload.Open(path, lanes)
	if err != nil {
		return load.Result{}, err
	}
	r, err := load.Send(ctx, p.Base, f, lanes)
	return r, errors.Join(err, f.Close())
}

// visible counts what queries see, one metric name at a time, since count_over_time drops the name.
func visible(ctx context.Context, p *peers.Process, info workload.Info) (int64, error) {
	window := (info.End-info.Start)/1000 + 60
	var total int64
	for _, name := range info.Names {
		expr := fmt.Sprintf("sum(count_over_time({__name__=%q}[%ds]))", name, window)
		n, err := queryNumber(ctx, p.Base, p.Query, expr, info.End)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", expr, err)
		}
		total += int64(n)
	}
	return total, nil
}
