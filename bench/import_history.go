package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// historyMetrics is the number of series per ended pod, and historySamples the number of samples per series.
	historyMetrics = 50
	historySamples = 4
	historyAge     = 10 * 24 * time.Hour
	// livePodSeries is the approximate number of series of a live pod.
	livePodSeries = 16
	// livePodsEvery is the pause between requests that add live pods during the import.
	livePodsEvery = 3 * time.Second
)

// importHistoryBench imports many more ended series than max-series, while live series are written and created. It fails
// if a live series is rejected, a sample is missing, or the server exceeds the memory limit.
func importHistoryBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	var servers serverFlags
	servers.register(fs, "strandline")
	limit := fs.Int64("limit", 1024, "memory limit of the server, in MiB")
	maxSeries := fs.Int("max-series", 250_000, "max-series of the server")
	factor := fs.Int("factor", 10, "number of ended series, as a multiple of max-series")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, dir, err := servers.prepare()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file := filepath.Join(dir, "history.jsonl")
	endedSeries := *maxSeries * *factor
	info, err := writeEndedPods(file, endedSeries/historyMetrics)
	if err != nil {
		return err
	}
	spec := specs[0].WithArgs(fmt.Sprint("--max-series=", *maxSeries))
	spec.Wrapper = []string{"env", "GOGC=", fmt.Sprint("GOMEMLIMIT=", *limit<<20/10*9)}
	p, err := peers.Start(ctx, spec, filepath.Join(dir, "server"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill()) }()

	out.begin("Import of ended series during live ingestion")
	out.printf("- Workload: %d ended series with %d samples each; max-series is %d\n", info.Series, historySamples, *maxSeries)
	out.printf("\nLive series use half of max-series before the import, and grow to at most 80%% during it. The memory limit of %d MiB is\n"+
		"not enforced. The server has a GOMEMLIMIT of 90%% of it, which is its default in a container.\n", *limit)
	out.table("Measurement", "Result")
	if err := measureHistoryImport(ctx, out, p, file, *maxSeries); err != nil {
		return err
	}
	peak := p.PeakAnon()
	out.result("Peak anonymous memory of the server", "%.0f MiB", mib(peak))
	samples, err := visible(ctx, p, info)
	if err != nil {
		return err
	}
	out.result("Imported samples that queries return", "%d of %d", samples, info.Samples)
	if samples != info.Samples || peak > *limit<<20 {
		return errors.New("samples are missing, or the server exceeded the memory limit")
	}
	return nil
}

// writeEndedPods writes the series of pods that ended historyAge ago as JSON lines.
func writeEndedPods(path string, pods int) (workload.Info, error) {
	const interval = int64(capacityInterval / time.Millisecond)
	info := workload.Info{Series: pods * historyMetrics, Samples: int64(pods) * historyMetrics * historySamples}
	info.Start = time.Now().Add(-historyAge).Truncate(time.Minute).UnixMilli()
	info.End = info.Start + (historySamples-1)*interval
	for i := range historyMetrics {
		info.Names = append(info.Names, fmt.Sprint("ended_metric_", i))
	}
	samples := fmt.Sprintf(`"values":[1,2,3,4],"timestamps":[%d,%d,%d,%d]`, info.Start, info.Start+interval, info.Start+2*interval, info.End)
	f, err := os.Create(path)
	if err != nil {
		return info, err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	for _, name := range info.Names { // in the order of a Prometheus block
		for pod := range pods {
			// Flush reports a failed write.
			fmt.Fprintf(w, `{"metric":{"__name__":%q,"job":"kubelet","namespace":"team-%d","node":"node-%d","pod":"worker-%08x","uid":"%032x"},%s}`+"\n",
				name, pod%40, pod%200, pod, pod, samples)
		}
	}
	return info, errors.Join(w.Flush(), f.Close())
}

// measureHistoryImport imports a file during live ingestion.
func measureHistoryImport(ctx context.Context, out *report, p *peers.Process, file string, maxSeries int) error {
	live := &livePods{server: p, start: time.Now(), maxPods: maxSeries * 8 / 10 / livePodSeries}
	live.pods = workload.NewPods(live.maxPods+podsPerBody, live.start, capacityInterval)
	for live.series < maxSeries/2 {
		if err := live.add(ctx); err != nil {
			return err
		}
	}
	before, begin := live.series, time.Now()
	var took time.Duration
	group, ctx := errgroup.WithContext(ctx)
	importing, finish := context.WithCancel(ctx)
	defer finish()
	group.Go(func() error {
		defer finish()
		cmd := exec.CommandContext(ctx, p.Binary, "import", file, "--server", p.Base)
		var output bytes.Buffer
		cmd.Stderr = &output
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("import: %w\n%s", err, output.Bytes())
		}
		took = time.Since(begin)
		return nil
	})
	group.Go(func() error {
		for clock.Sleep(importing, clock.Real{}, livePodsEvery) {
			if err := live.advance(ctx); err != nil {
				return fmt.Errorf("live ingestion: %w", err)
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}
	out.result("Duration of the import", "%.0f s", took.Seconds())
	out.result("Live series before the import", "%d", before)
	out.result("Live series created during the import, none rejected", "%d", live.series-before)
	return nil
}

// livePods writes the series of running pods in real time.
type livePods struct {
	server  *peers.Process
	pods    *workload.Pods
	start   time.Time
	maxPods int
	scrape  int // the number of the latest one
	series  int
}

// add creates the series of more pods.
func (l *livePods) add(ctx context.Context) error {
	first := l.pods.Len()
	l.series += l.pods.Add(podsPerBody)
	return postRetrying(ctx, l.server, l.pods.Body(first, l.pods.Len(), l.scrape, l.scrape+1))
}

// advance sends a scrape of all pods if one is due, and adds pods unless there are enough.
func (l *livePods) advance(ctx context.Context) error {
	if due := int(time.Since(l.start) / capacityInterval); due > l.scrape {
		l.scrape = due
		for first := 0; first < l.pods.Len(); first += podsPerBody {
			if err := postRetrying(ctx, l.server, l.pods.Body(first, first+podsPerBody, due, due+1)); err != nil {
				return err
			}
		}
	}
	if l.pods.Len() >= l.maxPods {
		return nil
	}
	return l.add(ctx)
}
