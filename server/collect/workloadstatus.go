package collect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/kube"
	"github.com/strandline-db/strandline/server/internal/redact"
)

// targetWarnings describes the jobs of an object that have no targets, or whose targets another job scrapes.
func (w *workload) targetWarnings(o *loadedObject) (warnings []string) {
	for i, name := range o.JobNames() {
		status := w.scraper.JobStatus(o.jobs, name)
		if d := status.Dropped; d != nil {
			warnings = append(warnings, o.ExplainNoTargets(i, d.Rule, d.Values))
		}
		for _, job := range slices.Sorted(maps.Keys(status.CoveredBy)) {
			warnings = append(warnings, fmt.Sprintf("%s scraped by %s instead", english.Plural(status.CoveredBy[job], "target is", "targets are"), job))
		}
	}
	return warnings
}

// status returns the response of /api/v1/kubernetes/objects.
func (w *workload) status() (list []kube.ObjectStatus) {
	for _, o := range *w.objects.Load() {
		status := kube.ObjectStatus{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Warnings: o.Warnings}
		used := cmp.Or(o.lastValid, o)
		if used.jobs != nil {
			status.Warnings = slices.Concat(used.Warnings, used.jobs.Warnings, w.targetWarnings(used))
		}
		if o.lastValid != nil {
			status.Warnings = slices.Concat([]string{"the last valid version is used until the error is corrected"}, status.Warnings)
		}
		if o.err != nil {
			status.Error = redact.Text(fmt.Sprintf("%.2000v", o.err))
			status.Reason = kube.Reason(o.err)
		}
		list = append(list, status)
	}
	return list
}

// failures returns the current failures to read from the API server.
func (w *workload) failures() []kube.Problem {
	problems := w.clientLog.Problems(time.Now())
	if w.watcher != nil {
		problems = append(problems, w.watcher.Problems()...)
	}
	if len(problems) > 0 { // They explain why a source has not synchronized.
		return problems
	}
	if stall, ok := w.scraper.Providers().Watches().OldestStall(); ok {
		text := fmt.Sprintf("Kubernetes: the API server at %s has stopped responding to requests for %s, so targets and rules may be outdated. "+
			"Check the API server and any proxy in front of it.", stall.Host, stall.Path)
		return []kube.Problem{{Text: text, Since: stall.Since}}
	}
	for _, n := range w.scraper.KubernetesHangs() {
		problems = append(problems, kube.Problem{Text: n.Text, Since: n.Date})
	}
	return problems
}

// failureTexts returns the failures as warnings for /api/v1/targets.
func (w *workload) failureTexts() (texts []string) {
	for _, p := range w.failures() {
		texts = append(texts, redact.Text(p.Text))
	}
	return texts
}

// notices reports the optional kinds of objects that cannot be read.
func (w *workload) notices() []kube.Problem {
	if w.watcher == nil {
		return nil
	}
	return w.watcher.Notices()
}

// invalidObjects returns at most one problem for all invalid objects.
func (w *workload) invalidObjects() []kube.Problem {
	invalid := slices.DeleteFunc(slices.Clone(*w.objects.Load()), func(o *loadedObject) bool { return o.err == nil })
	if len(invalid) == 0 {
		return nil
	}
	cause, _, _ := strings.Cut(invalid[0].err.Error(), "\n")
	text := fmt.Sprintf("Kubernetes: %s invalid; see the Targets page. %s: %.500s", english.Plural(len(invalid), "object is", "objects are"), invalid[0].ID, cause)
	return []kube.Problem{{Text: text, Since: invalid[0].since}}
}

// untrustedStateMetrics returns a problem if kube-state-metrics runs only in namespaces that are not trusted, and no
// other job, such as a ServiceMonitor, scrapes it.
func (w *workload) untrustedStateMetrics() []kube.Problem {
	for _, o := range *w.objects.Load() {
		if !o.IsBuiltIn() || o.jobs == nil {
			continue
		}

		dropped := w.scraper.JobStatus(o.jobs, o.JobNames()[0]).Dropped
		isUntrusted := dropped != nil && o.DropsUntrustedStateMetrics(dropped.Rule)
		if isUntrusted && !w.scraper.HasTargetWithLabel(kube.StateMetricsLabel, kube.StateMetricsName) {
			return []kube.Problem{{Text: "Kubernetes: " + o.ExplainNoTargets(0, dropped.Rule, dropped.Values), Since: o.since}}
		}
	}
	return nil
}

func kubeNotifications(problems []kube.Problem) (list []api.Notification) {
	for _, p := range problems {
		list = append(list, api.Notification{Text: redact.Text(p.Text), Date: p.Since.UTC(), Active: true})
	}
	return list
}

// Describe implements prometheus.Collector.
func (w *workload) Describe(ch chan<- *prometheus.Desc) { ch <- w.invalid }

// Collect implements prometheus.Collector.
func (w *workload) Collect(ch chan<- prometheus.Metric) {
	for _, o := range *w.objects.Load() {
		if o.err != nil {
			ch <- prometheus.MustNewConstMetric(w.invalid, prometheus.GaugeValue, 1, o.Kind, o.Namespace, o.Name, kube.Reason(o.err))
		}
	}
}
