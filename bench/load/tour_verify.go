package load

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/shard/model"
)

// VerifyAged compares one metric of a namespace on a server with the history, sample by sample, after a given time.
func VerifyAged(ctx context.Context, base string, a *workload.Aged, namespace int, after time.Time) error {
	const metric = "container_cpu_usage_seconds_total"
	_, end := a.Range()
	stored, err := readSamples(ctx, base, metric+namespaceSelector(namespace), after, end)
	if err != nil {
		return err
	}
	for s := range a.Series(namespace) {
		if string(model.KeyValue(s.Key, "__name__")) != metric {
			continue
		}
		var want []sample
		for _, t := range s.Times {
			if t > after.UnixMilli() {
				want = append(want, sample{t, s.Value(t)})
			}
		}
		if got := stored[string(s.Key)]; !slices.Equal(got, want) {
			return fmt.Errorf("%s has %d samples that differ from the expected %d", model.KeyLabels(s.Key), len(got), len(want))
		}
		delete(stored, string(s.Key))
	}
	if len(stored) > 0 {
		return fmt.Errorf("%s has %d unexpected series", namespaceSelector(namespace), len(stored))
	}
	return nil
}

func namespaceSelector(namespace int) string {
	return fmt.Sprintf("{namespace=%q}", workload.AgedNamespace(namespace))
}

type sample struct {
	t int64
	v float64
}

// readSamples returns the samples in (after, end], by series key.
func readSamples(ctx context.Context, base, selector string, after, end time.Time) (map[string][]sample, error) {
	var data struct {
		Result []struct {
			Metric map[string]string
			Values [][2]json.Number
		}
	}
	params := url.Values{
		"query": {fmt.Sprintf("%s[%dms]", selector, end.UnixMilli()-after.UnixMilli())},
		"time":  {end.Format(time.RFC3339Nano)},
	}
	if err := getData(ctx, base+"/api/v1/query?"+params.Encode(), &data); err != nil {
		return nil, err
	}
	all := map[string][]sample{}
	for _, s := range data.Result {
		samples := make([]sample, len(s.Values))
		for i, pair := range s.Values {
			seconds, _ := pair[0].Float64() // the decoder has validated both numbers
			value, _ := pair[1].Float64()
			samples[i] = sample{int64(math.Round(seconds * 1000)), value}
		}
		all[string(model.AppendKey(nil, labels.FromMap(s.Metric)))] = samples
	}
	return all, nil
}

// verify checks the samples on the last server, which has the newest replica in a cluster.
func (r *stepRun) verify(ctx context.Context) error {
	base := r.servers[len(r.servers)-1].Base
	start, _ := r.Aged.Range()
	start = start.Add(-time.Hour)
	cutoff := time.Now().Add(-oldAge)
	for _, c := range []struct {
		namespace              int
		step                   string // that changes the namespace
		goneUntil, intactAfter time.Time
	}{
		{namespace: 0},
		{namespace: workload.AgedDeletedNamespace},
		{deletedNamespace, "delete", r.deletedUntil(), r.deletedUntil()},
		{expiredNamespace, "retention", cutoff.Add(-3 * time.Hour), cutoff}, // the cutoff advances hourly
		{downsampledNamespace, "downsampling", start, cutoff},
	} {
		if !slices.Contains(r.finished, c.step) {
			c.intactAfter = start
		} else if c.goneUntil.After(start) {
			left, err := readSamples(ctx, base, namespaceSelector(c.namespace), start, c.goneUntil)
			if err != nil {
				return err
			}
			if len(left) > 0 {
				return fmt.Errorf("%d series have samples that the step %s must remove", len(left), c.step)
			}
		}
		if err := VerifyAged(ctx, base, r.Aged, c.namespace, c.intactAfter); err != nil {
			return err
		}
	}
	return r.verifyNewPods(ctx, base)
}

func (r *stepRun) verifyNewPods(ctx context.Context, base string) error {
	_, end := r.Aged.Range()
	stored, err := readSamples(ctx, base, "kube_pod_info", end, time.Now())
	if want := r.Aged.ActivePods() + r.newPods; err == nil && len(stored) < want {
		return fmt.Errorf("%d pods have new samples, but those of %d were acknowledged", len(stored), want)
	}
	return err
}
