package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

const (
	storePods    = 1250 // at size 1; each has 16 series
	storeScrapes = 60
	deletedPods  = 20 // per round
)

// The places from which the servers read, as suffixes of the names of rows.
const (
	fromHead   = ", from the head"
	fromBlocks = ", from blocks"
)

func startFeature() feature { return feature{name: "Start with blocks", target: generalTarget} }

func snapshotFeature() feature { return feature{name: "Snapshot of blocks", target: generalTarget} }

func deleteFeature(place string) feature {
	return feature{name: "Delete of one pod" + place, target: generalTarget, constantWork: true}
}

// readsFrom returns the selected reads from a place.
func (r *breadthRun) readsFrom(window storeWindow, place string) (selected []readFeature, _ error) {
	reads, err := window.readFeatures()
	for _, f := range reads {
		f.name += place
		if r.selects(f.feature) && (place == fromHead || !f.headOnly) {
			selected = append(selected, f)
		}
	}
	return selected, err
}

// measureStore fills the servers with an hour of Kubernetes data, and measures reads and operations. It repeats them after
// the data has been moved to blocks.
func (r *breadthRun) measureStore(ctx context.Context) error {
	end := time.Now().Truncate(time.Second)
	window := storeWindow{start: end.Add(-storeScrapes * time.Minute), end: end}
	headReads, err := r.readsFrom(window, fromHead)
	if err != nil {
		return err
	}
	blockReads, err := r.readsFrom(window, fromBlocks)
	if err != nil {
		return err
	}

	needsBlocks := len(blockReads) > 0 || r.selects(startFeature(), snapshotFeature(), deleteFeature(fromBlocks))
	if !needsBlocks && len(headReads) == 0 && !r.selects(deleteFeature(fromHead)) {
		return nil
	}

	err = r.serve(ctx, "store", func(servers []*peers.Process) error {
		if err := r.fillStore(ctx, servers, window); err != nil {
			return err
		}
		if err := r.measureReadsAndDeletes(ctx, servers, window, headReads, fromHead); err != nil {
			return err
		}

		// Strandline and VictoriaMetrics write their data to disk when they stop. Prometheus does that only for a snapshot.
		if i := r.prometheusIndex(); i >= 0 {
			return snapshotPrometheus(ctx, servers[i])
		}
		return nil
	})
	if err != nil || !needsBlocks {
		return err
	}
	if i := r.prometheusIndex(); i >= 0 {
		if err := keepOnlySnapshot(filepath.Join(r.serverDir("store", i), "data")); err != nil {
			return err
		}
	}

	return r.serve(ctx, "store", func(servers []*peers.Process) error {
		err := r.compare(startFeature(), 1, func(server int) (time.Duration, error) { return servers[server].CPU() })
		if err != nil {
			return err
		}
		if err := r.measureSnapshots(ctx, servers); err != nil {
			return err
		}
		return r.measureReadsAndDeletes(ctx, servers, window, blockReads, fromBlocks)
	})
}

// prometheusIndex returns the position of Prometheus among the servers, or -1.
func (r *breadthRun) prometheusIndex() int {
	return slices.IndexFunc(r.specs, func(spec peers.Spec) bool { return product(spec) == prometheusName })
}

// fillStore sends the samples of the pods, and of a service with exemplars and native histograms.
func (r *breadthRun) fillStore(ctx context.Context, servers []*peers.Process, window storeWindow) error {
	const scrapesPerBody = 20

	protocol := remoteWrite(nil)
	sendToAll := func(body []byte) error {
		var senders errgroup.Group
		for _, p := range servers {
			senders.Go(func() error { return protocol.call(p, body).send(ctx, p, io.Discard) })
		}
		return senders.Wait()
	}

	cluster := workload.NewKubernetesCluster(workload.KubernetesOptions{
		Pods: storePods * r.size, Lifetime: 6 * time.Hour, Span: window.end.Sub(window.start), Interval: time.Minute,
		ScrapesPerBody: scrapesPerBody, Lanes: 1, End: window.end,
	})
	for range storeScrapes / scrapesPerBody {
		if err := cluster.Scrape(scrapesPerBody, func(_, _ int, body []byte) error { return sendToAll(body) }); err != nil {
			return err
		}
	}

	var times []int64
	for t := window.start.Add(time.Second); t.Before(window.end); t = t.Add(time.Minute) {
		times = append(times, t.UnixMilli())
	}
	for prefix, encode := range map[string]gridEncoder{
		tracedSeries:    remoteWriteOf(addFloatWithExemplar),
		histogramSeries: remoteWriteOf(addHistogram),
	} {
		body, err := encode(sampleGrid{series: serviceSeries(prefix, 0, 20*serviceMetrics*r.size), times: times})
		if err != nil {
			return err
		}
		if err := sendToAll(body); err != nil {
			return err
		}
	}

	for _, p := range servers {
		if err := makeVisible(ctx, p); err != nil {
			return err
		}
		if err := expectNumber(ctx, p, "sum(count_over_time("+tracedSeries+"_m0[2h]))", 20*r.size*len(times)); err != nil {
			return err
		}
	}
	return nil
}

func (r *breadthRun) measureReadsAndDeletes(ctx context.Context, servers []*peers.Process, window storeWindow, reads []readFeature, place string) error {
	for _, f := range reads {
		if err := r.measureRead(ctx, servers, f); err != nil {
			return err
		}
	}
	if !r.selects(deleteFeature(place)) {
		return nil
	}

	// The deletes affect only namespaces that no read selects by name.
	selector := `kube_pod_info{namespace=~"checkout|catalog|search"}`
	if place == fromBlocks {
		selector = `kube_pod_info{namespace=~"identity|shipping|billing"}`
	}
	return r.measureDeletes(ctx, servers, window, selector, place)
}

// measureDeletes deletes pods that a selector finds, one per request, and checks that they are gone.
func (r *breadthRun) measureDeletes(ctx context.Context, servers []*peers.Process, window storeWindow, selector, place string) error {
	var pods []string
	if err := getData(ctx, http.DefaultClient, servers[0].Base+window.path("label/pod/values", "match[]", selector), &pods); err != nil {
		return err
	}
	if len(pods) < deletedPods*breadthRounds {
		return fmt.Errorf("%s has only %d pods to delete", selector, len(pods))
	}

	deleted := make([]int, len(servers))
	return r.compare(deleteFeature(place), breadthRounds, func(server int) (time.Duration, error) {
		p := servers[server]
		round := pods[deleted[server]:][:deletedPods]
		deleted[server] += deletedPods

		cpu, err := serverTime(p, func() error {
			for _, pod := range round {
				call := postCall("/api/v1/admin/tsdb/delete_series?match[]=" + url.QueryEscape(`{pod="`+pod+`"}`))
				if err := call.send(ctx, p, io.Discard); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
		return cpu / deletedPods, expectNumber(ctx, p, `count(last_over_time(kube_pod_info{pod="`+round[0]+`"}[2h]))`, 0)
	})
}

func (r *breadthRun) measureSnapshots(ctx context.Context, servers []*peers.Process) error {
	return r.compare(snapshotFeature(), 3, func(server int) (time.Duration, error) {
		p := servers[server]
		return serverTime(p, func() error { return postCall("/api/v1/admin/tsdb/snapshot").send(ctx, p, io.Discard) })
	})
}
