package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	capacityInterval = 30 * time.Second
	// capacityScrapes fill the buffer in which Strandline keeps the newest samples of each series.
	capacityScrapes = 40
	scrapesPerBody  = 10
	podsPerBody     = 50
	// minBytesPerPod bounds the number of pods for a server that never rejects series.
	minBytesPerPod = 16 * 512
)

// capacityBench measures how many series with the labels of kube-prometheus fit in a memory limit.
func capacityBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	var servers serverFlags
	servers.register(fs, "strandline")
	limits := fs.String("limits", "512,1024,2048", "comma-separated list of memory limits of a standalone server, in MiB")
	clusterLimit := fs.Int64("cluster-limit", 2048, "memory limit of each node of the cluster that scrapes, in MiB; 0 skips the cluster")
	maxPods := fs.Int("max-pods", math.MaxInt, "maximum number of pods for a standalone server; a pod has 16 series")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, dir, err := servers.prepare("-search.maxUniqueTimeseries=100000000", "-search.maxQueryDuration=10m")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.WriteFile(filepath.Join(dir, capacityRulesFile), []byte(capacityRules), 0o644); err != nil {
		return err
	}
	out.begin("Series per memory limit")
	out.printf(`
The series have the labels of kube-prometheus. Pods are added until Strandline rejects a series, and all series then receive at
least %d samples. One client then requests the %d panels of a dashboard concurrently. Strandline also evaluates rules.

The limits are not enforced. Strandline has a GOMEMLIMIT of 90%%, which is its default in a container. Memory is in MiB.
RSS includes mapped files, which the kernel can reclaim.
`, capacityScrapes, len(capacityPanels()))
	if strings.Contains(servers.only, "victoria-metrics") {
		out.printf(`
VictoriaMetrics has -memory.allowedBytes of 60%% and receives the same pods, each with all its samples in one request. It rejects
nothing, so its count is where its memory first exceeded the limit. That depends on the speed of the requests, so the count
is only a lower bound for its capacity.
`)
	}
	out.table("Limit", "Server", "Series", "Peak anonymous memory, ingestion", "With the dashboard", "Peak RSS", "Panels served", "Rules")
	for text := range strings.FieldsFuncSeq(*limits, func(r rune) bool { return r == ',' }) {
		limit, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return fmt.Errorf("--limits: %w", err)
		}
		run := capacityRun{limit: limit << 20, dir: dir, maxPods: min(*maxPods, int(limit<<20/minBytesPerPod))}
		for _, spec := range specs {
			if err := run.measure(ctx, out, spec); err != nil {
				return fmt.Errorf("%s with %d MiB: %w", spec.Name, limit, err)
			}
		}
	}
	if *clusterLimit == 0 || specs[0].Name != strandlineName {
		return nil
	}
	_, err = measureScrapingCluster(ctx, out, specs[0].Binary, servers.serveArgs, *clusterLimit<<20, dir)
	return err
}

// withinLimit returns a server that is configured as in a container with a memory limit. dir contains the rule file.
func withinLimit(s peers.Spec, limit int64, dir string) peers.Spec {
	if strings.HasPrefix(s.Name, victoriaName) {
		return s.WithArgs(fmt.Sprint("-memory.allowedBytes=", limit/10*6))
	}
	s.Wrapper = []string{"env", "GOGC=", fmt.Sprint("GOMEMLIMIT=", limit/10*9)}
	return s.WithArgs("--rule-files", filepath.Join(dir, capacityRulesFile))
}

// capacityRun measures standalone servers under one memory limit.
type capacityRun struct {
	limit   int64
	dir     string
	maxPods int // lowered to the number that a server has accepted
}

func (r *capacityRun) measure(ctx context.Context, out *report, spec peers.Spec) (err error) {
	p, err := peers.Start(ctx, withinLimit(spec, r.limit, r.dir), filepath.Join(r.dir, "server"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill(), os.RemoveAll(p.Dir)) }()
	start := time.Now().Add(-capacityScrapes * capacityInterval)
	pods := workload.NewPods(int(r.limit/minBytesPerPod), start, capacityInterval)
	// If its caches are too small for all series, VictoriaMetrics looks up each in its index for every request. It
	// would then never catch up with the present, which only the rules of Strandline require.
	firstScrapes := capacityScrapes
	if spec.Name == strandlineName {
		firstScrapes = 1
	}
	count, err := r.fill(ctx, p, pods, firstScrapes)
	if err == nil && spec.Name == strandlineName {
		err = r.catchUp(ctx, p, pods, start)
	}
	if err != nil {
		return err
	}
	ingestion := p.PeakAnon()
	served, rules := requestPanels(ctx, p), "not evaluated"
	if spec.Name == strandlineName {
		rules = awaitRules(ctx, p)
	}
	rss, err := p.PeakRSS()
	out.printf("| %.0f | %s | %s | %.0f | %.0f | %.0f | %s | %s |\n", mib(r.limit), spec.Name, count, mib(ingestion), mib(p.PeakAnon()), mib(rss), served, rules)
	return err
}

// fill adds pods with so many scrapes each until the server rejects one or exceeds the limit, or until there are maxPods.
// It describes the number of series that fit.
func (r *capacityRun) fill(ctx context.Context, p *peers.Process, pods *workload.Pods, scrapes int) (string, error) {
	var sent, fit int
	for pods.Len() < r.maxPods {
		first := pods.Len()
		sent += pods.Add(podsPerBody)
		err := postRetrying(ctx, p, pods.Body(first, pods.Len(), 0, scrapes))
		if errors.Is(err, load.ErrRefused) && strings.Contains(err.Error(), "series") {
			r.maxPods = first
			return strconv.Itoa(fit), nil
		}
		if err != nil {
			return "", err
		}
		if p.PeakAnon() > r.limit {
			return strconv.Itoa(fit), nil
		}
		fit = sent
	}
	return fmt.Sprint(fit, " or more"), nil
}

// catchUp sends all scrapes after the first, until they have reached the present.
func (r *capacityRun) catchUp(ctx context.Context, p *peers.Process, pods *workload.Pods, start time.Time) error {
	for from := 1; ; {
		to := min(from+scrapesPerBody, int(time.Since(start)/capacityInterval))
		if from > capacityScrapes && to-from < scrapesPerBody/2 {
			return nil
		}
		to = max(to, from+1)
		if err := r.sendScrapes(ctx, p, pods, from, to); err != nil {
			return err
		}
		from = to
	}
}

func (r *capacityRun) sendScrapes(ctx context.Context, p *peers.Process, pods *workload.Pods, from, to int) error {
	for first := 0; first < min(r.maxPods, pods.Len()); first += podsPerBody {
		if err := postRetrying(ctx, p, pods.Body(first, first+podsPerBody, from, to)); err != nil {
			return err
		}
	}
	return nil
}

// postRetrying sends a remote write request, and repeats it after 5xx as a sender does.
func postRetrying(ctx context.Context, p *peers.Process, body []byte) error {
	for {
		status, err := load.Post(ctx, http.DefaultClient, p.Base, body)
		if err != nil || status < http.StatusInternalServerError {
			return err
		}
		if !clock.Sleep(ctx, clock.Real{}, time.Second) {
			return ctx.Err()
		}
	}
}
