package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
)

// Pods is a Kubernetes cluster that only grows, with the series of Kubernetes. It is not safe for concurrent use.
type Pods struct {
	cluster  kubernetes
	pods     []*pod
	recorded map[string]bool // the labels of the recorded series, which pods of StatefulSets can share
	raw      []byte
}

// NewPods returns a cluster without pods, with enough nodes for maxPods. Its first scrape is at start.
func NewPods(maxPods int, start time.Time, interval time.Duration) *Pods {
	o := KubernetesOptions{Pods: maxPods, Lifetime: 24 * time.Hour, FixedLifetime: true, Interval: interval}
	return &Pods{cluster: kubernetes{KubernetesOptions: o, start: start.UnixMilli(), rnd: 1}, recorded: map[string]bool{}}
}

// Len returns the number of pods.
func (p *Pods) Len() int { return len(p.pods) }

// Add adds n pods, and returns the number of their new series.
func (p *Pods) Add(n int) (series int) {
	for range n {
		added := p.cluster.newPod(len(p.pods), 0)
		p.pods = append(p.pods, added)
		series += len(added.series)
		recorded := string(added.series[len(added.series)-1].labels)
		if p.recorded[recorded] {
			series--
		}
		p.recorded[recorded] = true
	}
	return series
}

// Body returns a remote write request for the pods in [first, end), with the scrapes in [from, to).
func (p *Pods) Body(first, end, from, to int) []byte {
	p.raw = p.raw[:0]
	for _, pod := range p.pods[first:end] {
		p.raw = p.cluster.appendScrapes(p.raw, pod, from, to)
	}
	return snappy.Encode(nil, p.raw)
}

// Exposition returns the series of the pods in [first, end) in the text format, without the labels that a target adds.
func (p *Pods) Exposition(first, end int, targetLabels []string) (text []byte, err error) {
	for _, pod := range p.pods[first:end] {
		for i := range pod.series {
			var series prompb.TimeSeries
			if err := series.Unmarshal(pod.series[i].labels); err != nil {
				return nil, err
			}
			text = append(text, series.Labels[0].Value+"{"...) // __name__ sorts first
			for _, l := range series.Labels[1:] {
				if !slices.Contains(targetLabels, l.Name) {
					text = fmt.Appendf(text, "%s=%q,", l.Name, l.Value)
				}
			}
			text = fmt.Appendf(text, "} %g\n", pod.series[i].step())
		}
	}
	return text, nil
}
